"""Short logs and statuses for `doctor --from`."""

from pathlib import Path

from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.from_files import FileDiagnosis, diagnose_files


def timed(*lines: str, minute: int = 0) -> str:
    return "".join(f"May 04 10:{minute:02}:{number:02} db1 {line}\n" for number, line in enumerate(lines))


def untimed(*lines: str) -> str:
    return "".join(f"{line}\n" for line in lines)


def unit(name: str = "corosync") -> str:
    return (
        f"* {name}.service - Cluster\n   Loaded: loaded (/lib/systemd/system/{name}.service; enabled)\n"
        "   Active: failed (Result: exit-code) since Mon 2020-05-04 10:00:01 UTC; 3s ago\n"
    )


def crm_mon(online: str, offline: str = "", *, quorum: str = "WITHOUT", resource: str = "Stopped") -> str:
    return (
        f"Cluster Summary:\n  * Current DC: {online.split()[0]} (version 2.1.7) - partition {quorum} quorum\n"
        f"  * {len(online.split() + offline.split())} nodes configured\n  * 1 resource instance configured\n\n"
        f"Node List:\n  * Online: [ {online} ]\n{f'  * OFFLINE: [ {offline} ]' if offline else ''}\n"
        f"Full List of Resources:\n  * ip\t(ocf:heartbeat:IPaddr2):\t {resource}\n"
    )


async def diagnose(folder: Path, *texts: str) -> FileDiagnosis:
    (folder / "mail.txt").write_text("".join(texts))
    return await diagnose_files([str(folder / "mail.txt")])


def problems(diagnosis: FileDiagnosis) -> list[str]:
    """Return the codes of the findings that are not effects."""
    return [finding.code for finding in diagnosis.findings if finding.role is not Role.EFFECT]
