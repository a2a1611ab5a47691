"""Plans the last steps of a set-up, before they are simulated: a trial without fencing, and the first address. Pure."""

from corotui.changes.actions.model import CHANGE, ActionPlan, ActionStep
from corotui.changes.actions.requests import AddressRequest, TrialRequest
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.fence_edit import FenceEdit, is_id_in_use
from corotui.stack.pacemaker.floating_address import ADDRESS_RESOURCE, FloatingAddress
from corotui.stack.pacemaker.scenario import Scenario

_NOT_NEW = "cluster-not-new"
_OLD_OPTION = "stonith-enabled"
_UNPROTECTED = (
    "Without fencing, a service can run on two nodes and destroy its data. Use this only for a trial. "
    "corotui shows a warning until you add a fence device."
)


def plan_trial(request: TrialRequest, sample: Sample) -> ActionPlan:
    """Return the plan that lets a cluster without a fence device start services."""
    config = sample.cib.config
    if not config.is_fencing_enabled:
        return ActionPlan(request, result="Fencing is already off.")
    if config.devices or config.relies_on_watchdog or sample.state.service_resources:
        what = "corotui switches fencing off for a trial only in a cluster without fence devices and services."
        return ActionPlan(request, failed_checks=(Refusal(_NOT_NEW, what),))
    option = config.option_name("enabled")
    what = f"Switch fencing off with {option}=false."
    if option != _OLD_OPTION:  # most guides use the old name
        what += f" That overrides {_OLD_OPTION}, so only {option}=true switches it on again."
    step = ActionStep(CHANGE, what, Scenario(edits_fencing=FenceEdit(enables=False)))
    return ActionPlan(request, (step,), "Switched fencing off for a trial.", (_UNPROTECTED,))


def plan_address(request: AddressRequest, sample: Sample) -> ActionPlan:
    """Return the plan that creates a floating address. `address_check.py` tests the address on the nodes."""
    config = sample.cib.config
    if config.config(ADDRESS_RESOURCE).has_address(request.address):
        return ActionPlan(request, result=f"{ADDRESS_RESOURCE} already has the address {request.address}.")
    if sample.state.service_resources or is_id_in_use(sample.cib, ADDRESS_RESOURCE):
        what = "The cluster already has a service, and corotui creates only the first one."
        return ActionPlan(request, failed_checks=(Refusal(_NOT_NEW, what, next_step="Use pcs or crmsh."),))
    if config.is_fencing_enabled and not config.devices and not config.relies_on_watchdog:
        what = "Pacemaker would not start the address, because no fence device is configured."
        refusal = Refusal("node-unfenceable", what, next_step="Run `corotui fencing add`.")
        return ActionPlan(request, failed_checks=(refusal,))
    step = address_step(FloatingAddress(request.address))
    return ActionPlan(request, (step,), f"Created {ADDRESS_RESOURCE} with the address {request.address}.")


def address_step(address: FloatingAddress) -> ActionStep:
    """Return the step that creates the resource with these parameters."""
    prefix = f"/{address.cidr_netmask}" if address.cidr_netmask else ""
    place = f" on {address.nic}" if address.nic else ""
    what = f"Create the floating address {address.ip}{prefix}{place} as the resource {ADDRESS_RESOURCE}. It is free."
    return ActionStep(CHANGE, what, Scenario(adds_address=address))
