"""The output of the ping script, as recorded with iputils on Debian 13."""

from collections.abc import Collection, Iterable

_HEAD = "PING {0} ({0}) 56(84) bytes of data. --- {0} ping statistics --- "
ANSWERED = _HEAD + "2 packets transmitted, 2 received, 0% packet loss, time 1001ms"
SILENT = _HEAD + "3 packets transmitted, 0 received, 100% packet loss, time 2026ms"
NO_ROUTE = "ping: connect: Network is unreachable"


def ping_output(addresses: Iterable[str], answering: Collection[str] = ()) -> bytes:
    lines = []
    for address in addresses:
        code, text = (0, ANSWERED) if address in answering else (1, SILENT)
        lines.append(f"{address} {code} {text.format(address)}\n")
    return "".join(lines).encode()
