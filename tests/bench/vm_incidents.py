"""Cause real resets by SBD and DLM in virtual machines, and save the journals and what `corotui why` reports.

    python -m tests.bench.vm_incidents OUTPUT [NAME...]

Run `python3 -m tests --vms` once before, because it installs qemu.
"""

import argparse
import json
import shutil
from collections.abc import Sequence
from pathlib import Path

from tests.support.vms.actions import run_corotui
from tests.support.vms.clusters import form_cluster, write_cluster_directory
from tests.support.vms.guests import Guest, booted_guests, run_on_all
from tests.support.vms.incidents import INCIDENTS, Incident, cause


def observe(incident: Incident, members: Sequence[Guest], folder: Path) -> dict[str, object]:
    """Cause an incident, and save its true story, each guest's journal and the output of `corotui why` in `folder`."""
    folder.mkdir(parents=True)
    began, resets = cause(incident, members)
    truth = {"incident": incident.name, "story": incident.story, "began": began, "resets": resets}
    (folder / "truth.json").write_text(json.dumps(truth, indent=2) + "\n")
    for guest, journal in zip(members, run_on_all(members, "journalctl -o short-iso-precise"), strict=True):
        (folder / f"{guest.name}.log").write_text(journal)
    directory = write_cluster_directory(members, folder / "cluster")
    done = run_corotui(members, "why", directory)
    (folder / "why.txt").write_text(done.stdout + done.stderr)
    shutil.rmtree(directory)
    return truth


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("output", type=Path, help="directory for the results, with one subdirectory per incident")
    parser.add_argument("names", nargs="*", help=f"any of {', '.join(incident.name for incident in INCIDENTS)}")
    arguments = parser.parse_args()
    chosen = [incident for incident in INCIDENTS if not arguments.names or incident.name in arguments.names]
    for setup in dict.fromkeys(incident.setup for incident in chosen):
        with booted_guests(setup.nodes) as guests:
            members = form_cluster(guests, setup)
            for incident in chosen:
                if incident.setup == setup:
                    print(json.dumps(observe(incident, members, arguments.output / incident.name)), flush=True)


if __name__ == "__main__":
    main()
