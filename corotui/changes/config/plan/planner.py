"""Plans the rollout of a corosync.conf."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from corotui.changes.config.link_detour import DetourStage
from corotui.changes.config.members import NO_MEMBER_REQUEST, MemberRequest
from corotui.changes.config.model import LinkMove, Plan, PlanReport
from corotui.changes.config.plan.broken_links import with_broken_links
from corotui.changes.config.plan.config_version import conf_without_links, with_raised_version
from corotui.changes.config.plan.diagnosis import needs_ring, with_diagnosis
from corotui.changes.config.plan.forecast import quorum_during_rollout, with_impact, with_prediction
from corotui.changes.config.plan.forgotten_nodes import check_removal, with_declaration
from corotui.changes.config.plan.key_refusals import find_key_refusals
from corotui.changes.config.plan.link_detour import choose_detour, detour_actions
from corotui.changes.config.plan.link_refusals import find_link_refusals, removed_links
from corotui.changes.config.plan.maintenance import kept_resources, maintenance_obstacle
from corotui.changes.config.plan.members import MemberPlanner
from corotui.changes.config.plan.new_nodes import query_additions
from corotui.changes.config.plan.node_move import node_move_actions, plan_node_move
from corotui.changes.config.plan.refusals import ELSEWHERE, find_absent_addresses, find_refusals
from corotui.changes.config.plan.removed_nodes import find_removal_refusals
from corotui.changes.config.plan.report import (
    DIRECTORY,
    describe_needs,
    describe_settings,
    diff,
    find_drift,
    plan_steps,
    revert_sentence,
    step_sentences,
)
from corotui.changes.config.plan.returning_data import with_promotion_checks
from corotui.changes.config.plan.two_node import quorum_rule_warnings, with_safe_quorum_rule
from corotui.changes.config.proxmox.database import dropped_guests
from corotui.changes.config.proxmox.plan import with_publisher
from corotui.cluster.finding import Severity
from corotui.cluster.model import Cluster
from corotui.conf import summary
from corotui.conf.codes import CODE_INFO
from corotui.conf.constants import CONF_PATH
from corotui.conf.summary import file_mode
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.declaration import ONLY_NODES, OtherSources
from corotui.engine.nodes.node_plan import ROOT_READABLE, ConfAction, KeyAction, NodePlan, ServiceAction
from corotui.engine.nodes.snapshot import take_snapshot, take_snapshots
from corotui.engine.predict.impact import QuorumEffect, Rollback
from corotui.engine.predict.inputs import (
    PlanInputs,
    ServiceActions,
    choose_service_actions,
    is_unmanaged,
    unapplied_settings,
)
from corotui.engine.predict.resets import stack_of
from corotui.engine.requests import DEFAULT_OPTIONS, PlanOptions
from corotui.monitor import query as ring_query
from corotui.monitor.changes.outside import NO_BASELINE, Baseline
from corotui.resets.consequences import Layer
from corotui.resets.reset_text import describe_layers
from corotui.resets.resets import resetting_layers
from corotui.setup.source.oldest_release import release_for
from corotui.ssh.fanout import Shells, on_nodes
from corotui.stack.facts.model import NodeFacts


async def plan_rollout(
    shells: Shells,
    cluster: Cluster,
    conf: bytes,
    facts: Mapping[str, NodeFacts],
    known_digests: Collection[str] = (),
    members: MemberRequest = NO_MEMBER_REQUEST,
    options: PlanOptions = DEFAULT_OPTIONS,
    baseline: Baseline = NO_BASELINE,
    sources: OtherSources = ONLY_NODES,
) -> Plan:
    """Query every node and return the plan for rolling out `conf`. Changes nothing.

    `facts` covers the nodes of `cluster`; `shells` also covers the former and dead members in `members`. Raises the
    error of a node of `cluster` that cannot be queried, or an ExceptionGroup of several.
    """
    all_shells = shells
    former_shells = shells.for_nodes(record.node.name for record in members.former)
    shells = shells.for_nodes(node.name for node in cluster.nodes)
    shells.raise_all()
    target = summary.summarize(conf, release_for(facts, cluster.install))
    snapshots = await take_snapshots(shells, key_path=target.key_path, directories=target.directories)
    former = await on_nodes(former_shells, lambda shell: take_snapshot(shell, key_path=target.key_path))

    inputs = with_safe_quorum_rule(PlanInputs(cluster, conf, facts, snapshots, known_digests, options))
    inputs = replace(inputs, additions=await query_additions(shells, inputs))
    if MemberPlanner(inputs, members, former).changes.leaving:
        # In maintenance mode, a removed node would keep its resources.
        inputs = replace(inputs, options=replace(options, move_resources=True))
    plan = make_plan(inputs)
    removed = removed_links(inputs, plan)
    is_unhealthy = plan.impact.quorum.effect is QuorumEffect.ABSENT or needs_ring(inputs)
    # A reload of a healthy cluster, which is the most common change, does not need this round trip.
    if removed or plan.link_move or plan.impact.restarted or is_unhealthy:
        ring = await ring_query.query_ring(shells, plan.expected_ring)
        inputs = replace(inputs, ring=ring)
        plan = make_plan(inputs)
        if removed:
            plan = replace(plan, failed_checks=(*plan.failed_checks, *find_link_refusals(inputs, ring, removed)))
    member_planner = MemberPlanner(replace(inputs, conf=plan.conf), members, former, baseline)
    plan = member_planner.complete(plan)
    plan = replace(plan, failed_checks=(*plan.failed_checks, *find_removal_refusals(plan, inputs)))
    plan = await with_prediction(
        plan, Shells({**former_shells.by_node, **shells.by_node}), member_planner.context(plan)
    )
    if member_planner.removal is not None:
        declaration = await check_removal(member_planner.removal, plan, all_shells, sources)
        impact = with_declaration(plan.impact, declaration)
        plan = replace(plan, impact=impact, failed_checks=(*declaration.refusals, *plan.failed_checks))
    if members.absent or (member_planner.removal is not None and not inputs.main_ring):
        plan = await with_promotion_checks(plan, shells, inputs)
    return replace(await with_diagnosis(plan, shells, inputs), options=options)


def make_plan(given: PlanInputs) -> Plan:
    """Return the plan for all nodes of the cluster. Pure.

    The plan's file has a higher config_version than the given file if that is necessary.
    """
    inputs, version_raise = with_raised_version(given)
    actions = choose_service_actions(inputs)
    link_move = None
    link_detour = choose_detour(inputs, actions)
    if link_detour is not None:
        inputs, version_raise = with_raised_version(given, rollouts=DetourStage.NEW)
        actions = detour_actions(choose_service_actions(inputs), link_detour)
    elif actions.moved_links:
        inputs, version_raise = with_raised_version(given, rollouts=2)
        actions = choose_service_actions(inputs)  # the same actions, with the final config_version
        link_move = LinkMove(actions.moved_links, conf_without_links(inputs.conf, actions.moved_links))
    elif plan_node_move(inputs, actions) is not None:
        inputs, version_raise = with_raised_version(given, rollouts=2)
        actions = choose_service_actions(inputs)
        link_move = plan_node_move(inputs, actions)
        assert link_move is not None  # only config_version has changed
        actions = node_move_actions(inputs, actions, link_move)
    plan = build_plan(inputs, actions, writes_conf=True, writes_key=True)
    plan = replace(plan, version_raise=version_raise, link_move=link_move, link_detour=link_detour)
    plan = with_broken_links(plan, inputs, awaits_changed=not actions.moved_nodes)
    plan = with_publisher(plan, inputs)
    rollback = Rollback.NONE if inputs.options.keep_failed else Rollback.AUTOMATIC
    plan = with_impact(plan, inputs, quorum_during_rollout(inputs, plan.nodes, plan.order), rollback)

    steps = plan_steps(plan)
    changes = actions.changes
    sentences = []
    if version_raise:
        sentences.append(version_raise.sentence)
        changes = tuple(change for change in changes if change.what != "totem.config_version")
    sentences += describe_settings(changes)
    sentences += step_sentences(step for step in steps if step.nodes != (DIRECTORY,))
    revert = ""
    if inputs.current_conf is not None and any(node.gets_conf for node in plan.nodes):
        revert = revert_sentence(inputs.conf, inputs.current_conf, is_proxmox=plan.proxmox is not None)
    plan = replace(plan, changes=tuple(change.to_json() for change in actions.changes))
    return replace(
        plan,
        summary=tuple(sentences),
        report=PlanReport(find_drift(inputs), describe_needs(actions), steps, revert),
        failed_checks=(
            *find_refusals(inputs, plan),
            *find_key_refusals(inputs),
            *_encryption_refusals(inputs, plan),
            *inputs.additions.refusals,
        ),
        warnings=(*plan.warnings, *_warnings(inputs, plan), *dropped_guests(plan, inputs)),
    )


_MIN_RING_LIMIT = 30.0
"""The minimum timeout for the cluster to form, in seconds.

A slow machine needs this long to start the daemon, regardless of the totem timeouts.
"""


def build_plan(
    inputs: PlanInputs, actions: ServiceActions, *, writes_conf: bool = False, writes_key: bool = False
) -> Plan:
    """Return a basic plan with the actions for each node, to be extended for the specific kind of change. Pure.

    `writes_conf` and `writes_key` select whether the nodes get the file and the key of `inputs` or keep their own.
    """
    target = inputs.target_summary
    nodes = tuple(
        _plan_node(inputs, name, action, writes_conf=writes_conf, writes_key=writes_key)
        for name, action in actions.by_node.items()
    )
    members = [inputs.snapshots[name] for name in inputs.main_ring]
    return Plan(
        cluster=inputs.cluster.name,
        conf=inputs.conf,
        conf_sha256=inputs.conf_sha256,
        nodes=nodes,
        additions=inputs.additions,
        kept_resources=kept_resources(inputs, nodes, actions.order),
        warnings=tuple(filter(None, [maintenance_obstacle(inputs, nodes, actions.order)])),
        order=actions.order,
        lacked_device_vote=bool(members) and not any(member.device_votes for member in members),
        key_source=inputs.key_source[0] if writes_key else "",
        key_path=target.key_path,
        logfiles=target.logfiles,
        ring_limit=max(_MIN_RING_LIMIT, inputs.target_effects.ring_limit_ms / 1000),
        node_names=target.node_names,
        current_conf=inputs.current_conf,
        options=inputs.options,
    )


def _plan_node(
    inputs: PlanInputs, name: str, action: ServiceAction, *, writes_conf: bool, writes_key: bool
) -> NodePlan:
    facts = inputs.facts[name]
    snapshot = inputs.snapshots[name]
    target = inputs.target_summary
    conf_action = inputs.conf_action(name) if writes_conf else ConfAction.KEEP
    if writes_key:
        key_action = inputs.key_action(name)
    elif target.needs_key:
        key_action = KeyAction.KEEP
    else:
        key_action = KeyAction.NONE
    was_in_ring = name in (inputs.main_ring if writes_conf else inputs.in_ring)
    joins = action is ServiceAction.START or (action is ServiceAction.RESTART and not was_in_ring)
    setup = inputs.additions.setup_of(name)
    wants_pacemaker = snapshot.pacemaker.follows or inputs.cluster.install.pacemaker or setup.starts_pacemaker
    present_mode = snapshot.conf_owner.mode if snapshot.conf_owner else None
    return NodePlan(
        name=name,
        version=facts.corosync.version,
        program=facts.corosync.path or "corosync",
        needs_install=not facts.corosync.version and action is not ServiceAction.NONE,
        key_action=key_action,
        conf_action=conf_action,
        service_action=action,
        enable=writes_conf and not snapshot.service.is_enabled,
        conf_owner=replace(snapshot.conf_owner or ROOT_READABLE, mode=file_mode(inputs.conf, present_mode)),
        conf_sha256_before=snapshot.sha256_of(CONF_PATH),
        key_sha256_before=snapshot.sha256_of(target.key_path),
        unapplied_before=unapplied_settings(snapshot.conf or b"", snapshot.cmap, inputs.target_release),
        missing_directories=snapshot.missing_directories,
        diff=diff(snapshot.conf, inputs.conf) if conf_action is ConfAction.WRITE else "",
        service_manager=facts.service_manager,
        was_running=snapshot.running > 0,
        was_in_ring=was_in_ring,
        replaces_unmanaged=is_unmanaged(inputs, name),
        pacemaker=snapshot.pacemaker.running or (joins and wants_pacemaker),
        dlm=setup.starts_dlm,
        pacemaker_name=snapshot.stack.pacemaker_name,
        uses_dlm=stack_of(inputs.snapshots).uses_dlm,
        start_delay=max((sbd.start_delay for sbd in stack_of(inputs.snapshots).sbd.values()), default=0),
    )


_UNEVEN_SWITCH = (
    "The nodes do not switch their encryption simultaneously, so a node can leave the cluster for some seconds."
)


def _may_drop_node(inputs: PlanInputs, plan: Plan) -> bool:
    return plan.reloads_encryption and len(inputs.main_ring) > 1


def _resetting_layers(inputs: PlanInputs) -> tuple[Layer, ...]:
    return resetting_layers(stack_of(inputs.snapshots), inputs.main_ring)


def _encryption_refusals(inputs: PlanInputs, plan: Plan) -> Iterator[Refusal]:
    if not _may_drop_node(inputs, plan):
        return
    layers = _resetting_layers(inputs)
    if not layers:
        return
    first = "ha-manager crm-command disarm-ha freeze" if layers == (Layer.PROXMOX_HA,) else "corotui stop"
    yield Refusal(
        "reset",
        f"{_UNEVEN_SWITCH} The node could then be reset ({describe_layers(layers)}).",
        next_step=f"Run `{first}` before the change, or use --allow-reset to proceed.",
        override=Override.RESET,
    )


def _warnings(inputs: PlanInputs, plan: Plan) -> Iterator[str]:
    yield from quorum_rule_warnings(inputs)
    if _may_drop_node(inputs, plan) and not _resetting_layers(inputs):
        yield _UNEVEN_SWITCH
    for node in plan.nodes:
        present = inputs.summary_on(node.name)
        if present is None or present.is_package_sample or not node.gets_conf or node.was_running:
            continue
        if present.cluster_name and present.cluster_name != inputs.target_summary.cluster_name:
            yield (
                f"{node.name} has an inactive configuration for cluster {present.cluster_name}. It will be saved as "
                "corosync.conf.corotui-previous."
            )
    for step in inputs.additions.manual_steps:
        yield f"Left to do afterwards: {step.sentence}"
    refused = any(find_absent_addresses(inputs, plan.nodes))
    for diagnostic in inputs.diagnostics:
        if refused and diagnostic.code == ELSEWHERE:
            continue  # already reported as a refusal
        # Stage "wrong" means that corosync accepts the setting but does not behave as the author intended.
        is_misleading = diagnostic.severity is Severity.ERROR and diagnostic.stage == "wrong"
        is_noted = diagnostic.severity is Severity.INFO and "in_plan" in CODE_INFO[diagnostic.code]
        if diagnostic.severity is Severity.WARNING or is_misleading or is_noted:
            yield f"corosync.conf:{diagnostic.line}: {diagnostic.message}"
