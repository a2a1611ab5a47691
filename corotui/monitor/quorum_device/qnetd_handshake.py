"""Find out from a node whether qnetd still uses the certificate authority (CA) that the node trusts.

corosync-qdevice logs only a read error if the two differ, for example after the qnetd host was reinstalled. The probe
starts a TLS 1.2 handshake, in which qnetd sends its certificate chain unencrypted, and then disconnects. It does not
register with qnetd, so it cannot affect a vote.
"""

import struct
from collections.abc import Iterator

_HANDSHAKE_RECORD = 22  # record and message types from RFC 5246
_CLIENT_HELLO = 1
_CERTIFICATE = 11
_TLS_1_2 = b"\x03\x03"
_DER_SEQUENCE = b"\x30\x82"  # followed by a length of two bytes
_PREINIT = 0  # message and option types from corosync-qdevice's msg.h and tlv.h
_STARTTLS = 2
_CLUSTER_NAME = 1


def _prefixed(data: bytes, width: int) -> bytes:
    """Return `data` preceded by its length."""
    return len(data).to_bytes(width) + data


def _field(kind: int, data: bytes, width: int = 2) -> bytes:
    """Encode a TLS extension, or an option or message of qnetd."""
    return kind.to_bytes(2) + _prefixed(data, width)


def _client_hello() -> bytes:
    ciphers = struct.pack(">2H", 0xC02F, 0xC030)  # ECDHE-RSA with AES-GCM
    extensions = (
        _field(10, _prefixed(struct.pack(">H", 23), 2)),  # supported groups: secp256r1
        _field(13, _prefixed(struct.pack(">2H", 0x0804, 0x0401), 2)),  # signature algorithms: RSA with SHA-256
        _field(23, b""),  # extended master secret, which FIPS mode requires
    )
    parts = (
        _TLS_1_2,
        bytes(32),  # random value; no key is ever derived from it
        _prefixed(b"", 1),  # session ID
        _prefixed(ciphers, 2),
        _prefixed(b"\x00", 1),  # no compression
        _prefixed(b"".join(extensions), 2),
    )
    message = bytes([_CLIENT_HELLO]) + _prefixed(b"".join(parts), 3)
    return bytes([_HANDSHAKE_RECORD]) + _TLS_1_2 + _prefixed(message, 2)


def _escaped(data: bytes) -> str:
    return "".join(f"\\{byte:03o}" for byte in data)


_GREETING = _escaped(_field(_PREINIT, _field(_CLUSTER_NAME, b"corotui-probe"), 4))
_START_TLS = _escaped(_field(_STARTTLS, b"", 4) + _client_hello())

HANDSHAKE_FUNCTIONS = rf"""
as_hex() {{ head -c 16384 | od -An -v -tx1 | tr -d ' \n'; }}
device_ca_data() {{
    accepting any limit 5 certutil -L -d /etc/corosync/qdevice/net/nssdb -n 'QNet CA' -r | as_hex
}}
# device_handshake HOST PORT. qnetd's reply to the greeting must be read before TLS starts.
device_handshake() {{
    timeout 4 bash -c 'exec 3<>"/dev/tcp/$1/$2" && printf "$3" >&3 && timeout 2 dd bs=512 count=1 <&3 >/dev/null &&
        printf "$4" >&3 && timeout 1 cat <&3' bash "$1" "$2" '{_GREETING}' '{_START_TLS}' 2>/dev/null | as_hex
}}
"""
"""Shell functions that print the node's CA certificate and qnetd's side of a handshake, both in hexadecimal."""


def uses_other_authority(handshake: str, authority: str) -> bool:
    """True if qnetd sent a complete certificate chain that lacks the node's CA. Both arguments are hexadecimal.

    NSS includes the CA in the chain. The result is False if either argument is missing or invalid.
    """
    try:
        chain = _certificate_chain(bytes.fromhex(handshake))
        trusted = [*_certificates(bytes.fromhex(authority))]
    except ValueError:
        return False
    return bool(chain) and bool(trusted) and not any(certificate in chain for certificate in trusted)


def _certificates(data: bytes) -> Iterator[bytes]:
    """Split concatenated DER certificates. certutil prints several if they have the same nickname."""
    while data.startswith(_DER_SEQUENCE):
        end = 4 + int.from_bytes(data[2:4])
        yield data[:end]
        data = data[end:]


def _certificate_chain(records: bytes) -> bytes:
    """Return the body of the Certificate message in a sequence of TLS records, or b"" if it is incomplete."""
    messages = b""
    while records and records[0] == _HANDSHAKE_RECORD:
        end = 5 + int.from_bytes(records[3:5])
        messages += records[5:end]
        records = records[end:]
    while messages:
        end = 4 + int.from_bytes(messages[1:4])
        if messages[0] == _CERTIFICATE and end <= len(messages):
            return messages[4:end]
        messages = messages[end:]
    return b""
