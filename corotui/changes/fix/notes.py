"""Notes the cause of a fixed problem in the nodes' journals, where a colleague's `corotui why` finds it."""

import time
from collections.abc import Sequence

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.assess.stored.for_incidents import kept_cause
from corotui.diagnosis.incidents.fix_notes import note_text, plain_note_text
from corotui.directory.lock import operator_name
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import RemoteScript

_MAX_NOTES = 5
_SCRIPT = RemoteScript(
    """
operator=$2 seconds=$3
shift 3
while [ "$#" -ge 2 ]; do
    limit 3 logger -t corotui "corotui fix: $1, user $operator, took $seconds s. $2"
    shift 2
done
""",
    name="note",
    timeout=5.0,
    reuse_shell=True,
)


async def note_fixes(shells: Shells, findings: Sequence[Finding], began: float) -> None:
    """Note each fix, with its cause if that was an error. The fix has succeeded, so a node that fails is ignored."""
    words = []
    for finding in findings[:_MAX_NOTES]:
        if finding.chosen_remedies:
            cause = kept_cause(finding, began, finding.chosen_remedies[0].title)
            is_cause = finding.role is Role.PROBLEM and finding.severity is Severity.ERROR
            words += [finding.code, note_text(cause) if is_cause else plain_note_text(cause)]
    if words:
        seconds = f"{max(0.0, time.time() - began):.0f}"
        await on_nodes(shells, lambda shell: _SCRIPT.run(shell, operator_name(), seconds, *words))
