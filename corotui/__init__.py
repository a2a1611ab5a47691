"""A terminal console and CLI that builds, changes, monitors and diagnoses Corosync clusters."""

import sys

__version__ = "0.7.0"
_BUILD = "$Format:+%ct.g%h$"  # commit time and hash; set by git archive or .ci/build_hook.py, but not in a clone
if not _BUILD.startswith("$"):
    __version__ += _BUILD

if sys.version_info < (3, 15):  # noqa: UP036 - older versions exit here, so the code above must run on them
    sys.stderr.write(
        "corotui requires Python 3.15, but this is Python " + sys.version.split()[0] + "; install uv "
        "(https://docs.astral.sh/uv/), and run `uv python install --default 3.15` to get it.\n"
    )
    sys.exit(4)
