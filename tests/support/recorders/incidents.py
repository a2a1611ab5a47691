"""Record the incidents that a release finds in the logs of its own tests, in the form that its reports store.

cd RELEASE_TREE; PYTHONPATH=. python -P CHECKOUT/tests/support/recorders/incidents.py CHECKOUT/tests/released/VERSION
"""

import json
import lzma
import sys
from pathlib import Path

from corotui.cluster.dataclass_json import encode
from corotui.diagnosis.incidents.analysis import analyse
from corotui.logs.files.log_files import read_logs


def record(out: Path) -> None:
    incidents = []
    for logs in sorted(Path("tests/fixtures/incidents").iterdir()):
        if logs.is_dir():
            incidents += encode(analyse(read_logs([str(logs)])).incidents)
    (out / "incidents.json.xz").write_bytes(lzma.compress(json.dumps(incidents).encode()))


if __name__ == "__main__":
    record(Path(sys.argv[1]))
