"""Describes the set-up of new nodes as the steps of a plan. Pure."""

from collections.abc import Iterator
from itertools import groupby

from corotui.changes.config.model import Plan, PlanStep
from corotui.changes.config.node_secrets import CIB_DIRECTORY

_NO_RISK = "none"
_TITLES = {"pacemaker": "Pacemaker", "sbd": "SBD", "dlm": "DLM"}


def _title(unit: str) -> str:
    return _TITLES.get(unit, unit)


def installation_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the steps that install packages on new nodes, before any file is staged."""
    for setup in plan.additions.setups:
        for installation in setup.installations:
            yield PlanStep(
                f"Install {_title(installation.package)}",
                (setup.node,),
                " && ".join(installation.commands),
                _NO_RISK,
                "none; the packages stay installed",
            )


def setup_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the steps that run on new nodes after the commit, before corosync starts."""
    for setup in plan.additions.setups:
        nodes = (setup.node,)
        if setup.clears_cib:
            command = f"move the files in {CIB_DIRECTORY} to {CIB_DIRECTORY}.corotui-previous-…"
            yield PlanStep("Set aside any old Pacemaker configuration", nodes, command, _NO_RISK, "move the files back")
        for (what, source), files in groupby(setup.files, key=lambda file: (file.what, file.source)):
            command = f"write {', '.join(file.path for file in files)}"
            yield PlanStep(f"Install {what} from {source}", nodes, command, _NO_RISK, "restore the previous files")
        for change in setup.units:
            verb = "enable" if change.enable else "disable"
            undo = f"systemctl {'enable' if change.was_enabled else 'disable'} {change.unit}"
            what = f"{verb.capitalize()} {_title(change.unit)} at boot"
            yield PlanStep(what, nodes, f"systemctl {verb} {change.unit}", _NO_RISK, undo)


def start_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the steps that start services on new nodes after corosync."""
    for setup in plan.additions.setups:
        nodes = (setup.node,)
        manager = plan.node(setup.node).service_manager
        if setup.starts_dlm:
            yield PlanStep("Start DLM", nodes, manager.command("start", "dlm"), _NO_RISK, "stop DLM")
        if setup.joins_in_standby:
            what = "Until the node can be fenced, set standby"
            yield PlanStep(what, nodes, "cibadmin --modify --scope=nodes", _NO_RISK, "delete the node from the CIB")
        if setup.starts_pacemaker:
            risk = _NO_RISK if setup.joins_in_standby else "Pacemaker can start resources on the node"
            yield PlanStep("Start Pacemaker", nodes, manager.command("start", "pacemaker"), risk, "stop Pacemaker")
