"""The key that adds, changes or approves the check of the selected service."""

from functools import partial

from corotui.console.keys import KeyBinding, do_nothing, selection_scope
from corotui.console.session import Session
from corotui.stack.pacemaker.services import PacemakerService
lazy from corotui.console.dialogs.check_form import CheckForm
lazy from corotui.monitor.services.check_examples import example_for
lazy from corotui.views.grid import GridItem


def check_key(console: Session, selected: object) -> KeyBinding:
    """Return the key for the selected service. If the cluster has only one service, that needs no selection."""
    ring = console.state.ring
    services = ring.services if ring else ()
    name = selected.service if isinstance(selected, GridItem) and not selected.constrained else ""
    service = next((service for service in services if service.name == name), None)
    scope = selection_scope(applies=service is not None)
    if service is None and len(services) == 1:
        (service,) = services
    about = "add, change or approve the request that tests the service"
    if service is None:
        return KeyBinding("H", "check", do_nothing, about, "Select a service first.", scope=scope)
    return KeyBinding("H", "check", partial(_open, console, service), about, console.refusal(), scope=scope)


def _open(console: Session, service: PacemakerService) -> None:
    def closed(check: str | None) -> None:
        if check is not None:
            console.show_message(f"{'Saved' if check else 'Removed'} the check of {service.name} in cluster.toml.")

    ring = console.state.ring
    example = example_for(service, ring.cib if ring else None)
    console.open_dialog(CheckForm(console.workflow.checks, service.name, example), closed)
