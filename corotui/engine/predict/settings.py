"""The impact of a change that stops no daemon: a reload of corosync, or a change of Pacemaker's settings. Pure."""

from corotui.engine.predict.impact import Impact
from corotui.engine.predict.prediction import Predictor
from corotui.engine.predict.resets import ChangeContext, with_resets
from corotui.engine.predict.situation import Situation
from corotui.engine.predict.votes import is_quorate_now, is_quorate_with, quorum_during_stops


def settings_predictor(situation: Situation, *, reloads: bool = False, changes_settings: bool = True) -> Predictor:
    """Return the predictor of such a change. Its impact has the effects on quorum and the resets."""
    inputs = situation.inputs
    is_quorate_after = is_quorate_now(inputs)
    if reloads and not is_quorate_after:
        # A reload can join partitions, for example by loading the same authkey on all nodes.
        is_quorate_after = is_quorate_with(inputs, inputs.in_ring, forms_again=True)
    context = ChangeContext(
        inputs.snapshots,
        inputs.in_ring,
        inputs.target_release,
        is_quorate_after=is_quorate_after,
        nodes=inputs.cluster.nodes,
        ring=situation.current,
        changes_settings=changes_settings,
        ready_commands=inputs.cluster.ready_commands,
    )
    quorum = quorum_during_stops(situation.current, (), is_quorate_after=is_quorate_after)
    names = {view.node_id: view.name for view in situation.current.nodes if view.node_id is not None}
    return Predictor(with_resets(Impact(quorum), context), context, names)
