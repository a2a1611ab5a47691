"""Plans what is wanted of the nodes: a configuration, started or stopped daemons, other packages, a new key."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from corotui.cluster.commands import ServiceVerb
from corotui.cluster.finding import Severity
from corotui.cluster.model import Cluster, InstallMethod
from corotui.conf import edit, summary
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import config_version, parse
from corotui.conf.host import parse_address
from corotui.conf.semantic_diff import SettingChange
from corotui.conf.summary import file_mode
from corotui.conf.version import Version, version_or_none
from corotui.directory import Directory
from corotui.errors import RefusedError, UsageError, WorkError
from corotui.facts.model import NodeFacts
from corotui.ring import query as ring_query
from corotui.ring.expected import expected_ring
from corotui.ring.membership import forecast_stop
from corotui.ring.model import Ring
from corotui.ring.ready import find_need
from corotui.ring.tools import parse_int
from corotui.rollout.members import NO_MEMBER_REQUEST, MemberRequest
from corotui.rollout.model import (
    NO_KEY_CHOICE,
    ROOT_READABLE,
    ConfAction,
    Consent,
    KeyAction,
    KeyChoice,
    LinkMove,
    NodePlan,
    Plan,
    PlanReport,
    Refusal,
    ServiceAction,
    ServiceChange,
    ServiceRequest,
    StartOrder,
    UpgradeRequest,
    VersionRaise,
)
from corotui.rollout.node.snapshot import take_snapshot, take_snapshots
from corotui.rollout.plan.inputs import (
    PlanInputs,
    ServiceActions,
    choose_service_actions,
    describe_gap,
    has_whole_map,
    is_unmanaged,
    running_diff,
    running_links,
    votes_in_file,
)
from corotui.rollout.plan.members import MemberJudgement
from corotui.rollout.plan.refusals import (
    ELSEWHERE,
    choose_publisher,
    find_absent_addresses,
    find_key_refusals,
    find_link_refusals,
    find_refusals,
    is_proxmox,
    kept_resources,
    refuse_full_stop,
    refuse_pacemaker,
    refuse_unready,
    rejoin_step,
    removed_links,
)
from corotui.rollout.plan.report import (
    DIRECTORY,
    describe_needs,
    describe_settings,
    diff,
    find_drift,
    plan_steps,
    quorum_price,
    step_sentences,
    way_back,
)
from corotui.source.build_plan import upstream_version
from corotui.source.package_store import Package, PackageStore, package_store_of
from corotui.source.releases import release_for
from corotui.source.upgrade import (
    BUILT_COROSYNC,
    InstalledPackage,
    PackageSwap,
    PackageVersions,
    find_builds,
    is_installed,
    query_replaced,
    query_versions,
)
from corotui.ssh.fanout import Shells, on_each, on_nodes


async def plan_rollout(
    shells: Shells,
    cluster: Cluster,
    conf: bytes,
    facts: Mapping[str, NodeFacts],
    known_digests: Collection[str] = (),
    key_choice: KeyChoice = NO_KEY_CHOICE,
    members: MemberRequest = NO_MEMBER_REQUEST,
    *,
    moves_resources: bool = False,
) -> Plan:
    """Asks every node how it is now and returns what rolling out `conf` would change. Changes nothing.

    `facts` has each node of `cluster`, `shells` also the former ones of `members`. `moves_resources` as in PlanInputs.
    Raises the error of a node of `cluster` that has no connection or cannot be asked; an ExceptionGroup of several.
    """
    former_shells = shells.for_nodes(record.node.name for record in members.former)
    shells = shells.for_nodes(node.name for node in cluster.nodes)
    shells.raise_all()
    target = summary.summarise(conf, release_for(facts, cluster.install))
    snapshots = await take_snapshots(shells, key_path=target.key_path, directories=target.directories)
    former = await on_nodes(former_shells, lambda shell: take_snapshot(shell, key_path=target.key_path))

    inputs = PlanInputs(cluster, conf, facts, snapshots, known_digests, key_choice)
    # In maintenance mode a node that leaves would keep its resources.
    moves_resources |= bool(MemberJudgement(inputs, members, former).changes.leaving)
    plan = make_plan(replace(inputs, moves_resources=moves_resources))
    inputs = replace(inputs, conf=plan.conf)
    plan = MemberJudgement(inputs, members, former).complete(plan)
    if removed := removed_links(inputs, plan):
        ring_now = await ring_query.query_ring(shells, plan.expected_ring)
        plan = replace(plan, refusals=(*plan.refusals, *find_link_refusals(inputs, ring_now, removed)))
    return plan


def make_plan(given: PlanInputs) -> Plan:
    """Returns the plan for all nodes of the cluster. Pure.

    The plan's file has a higher config_version than the given one where that is necessary.
    """
    inputs, version_raise = with_raised_version(given)
    service_actions = choose_service_actions(inputs)
    link_move = None
    if service_actions.moved_links:
        inputs, version_raise = with_raised_version(given, rollouts=2)
        service_actions = choose_service_actions(inputs)  # the same actions, with the final config_version
        links = service_actions.moved_links
        link_move = LinkMove(links, conf_without_links(inputs.conf, links))
    plan = build_plan(inputs, service_actions, writes_conf=True, writes_key=True)
    nodes, order = plan.nodes, plan.order
    plan = replace(plan, publisher=choose_publisher(inputs, nodes), version_raise=version_raise, link_move=link_move)
    price = quorum_price(inputs, nodes, order)
    steps = plan_steps(plan, price)
    return replace(
        plan,
        keeps_quorum=order is StartOrder.ROLLING and inputs.target_effects.may_fail > 0,
        summary=(
            *((version_raise.sentence,) if version_raise else ()),
            *describe_settings(service_actions.changes),
            *step_sentences((step for step in steps if step.nodes != (DIRECTORY,)), price),
        ),
        changes=tuple(change.to_json() for change in service_actions.changes),
        report=PlanReport(find_drift(inputs), describe_needs(service_actions), steps, price, way_back(inputs, nodes)),
        warnings=tuple(_warnings(inputs, nodes)),
        refusals=(
            *find_refusals(inputs, plan),
            *refuse_full_stop(inputs.facts, nodes, order),
            *find_key_refusals(inputs),
        ),
    )


_MIN_RING_LIMIT = 30.0
"""Seconds. A slow machine needs them to start the daemon, whatever totem's timeouts are."""


def build_plan(
    inputs: PlanInputs, actions: ServiceActions, *, writes_conf: bool = False, writes_key: bool = False
) -> Plan:
    """Returns what every plan has: how each node gets from what it is to what is wanted. Pure.

    `writes_conf` and `writes_key`: whether the nodes get the configuration and the key of `inputs`, or keep their own.
    """
    target = inputs.target_summary
    keeps_key = KeyAction.KEEP if target.needs_key else KeyAction.NONE

    def plan_node(name: str) -> NodePlan:
        facts, snapshot, action = inputs.facts[name], inputs.snapshots[name], actions.by_node[name]
        conf_action = inputs.conf_action(name) if writes_conf else ConfAction.KEEP
        pacemaker, owner = snapshot.pacemaker, snapshot.conf_owner or ROOT_READABLE
        was_in_ring = name in inputs.main_ring if writes_conf else name in inputs.in_ring
        joins = action is ServiceAction.START or (action is ServiceAction.RESTART and not was_in_ring)
        return NodePlan(
            name=name,
            version=facts.corosync.version,
            program=facts.corosync.path or "corosync",
            needs_install=not facts.corosync.version and action is not ServiceAction.NONE,
            key_action=inputs.key_action(name) if writes_key else keeps_key,
            conf_action=conf_action,
            service_action=action,
            enable=writes_conf and not snapshot.service.is_enabled,
            conf_owner=replace(owner, mode=file_mode(inputs.conf, owner.mode if snapshot.conf_owner else None)),
            conf_sha256_before=snapshot.sha256_of(CONF_PATH),
            key_sha256_before=snapshot.sha256_of(target.key_path),
            missing_directories=snapshot.missing_directories,
            diff=diff(snapshot.conf, inputs.conf) if conf_action is ConfAction.WRITE else "",
            service_manager=facts.service_manager,
            was_running=snapshot.running > 0,
            was_in_ring=was_in_ring,
            replaces_unmanaged=is_unmanaged(inputs, name),
            pacemaker=pacemaker.running or (joins and (pacemaker.follows or inputs.cluster.install.pacemaker)),
        )

    nodes = tuple(map(plan_node, actions.by_node))
    return Plan(
        cluster=inputs.cluster.name,
        conf=inputs.conf,
        conf_sha256=inputs.conf_sha256,
        nodes=nodes,
        kept_resources=kept_resources(inputs, nodes),
        order=actions.order,
        key_source=inputs.key_source[0] if writes_key else "",
        key_path=target.key_path,
        logfiles=target.logfiles,
        ring_limit=max(_MIN_RING_LIMIT, inputs.target_effects.ring_limit_ms / 1000),
        node_names=target.node_names,
        current_conf=inputs.current_conf,
    )


def _warnings(inputs: PlanInputs, nodes: tuple[NodePlan, ...]) -> Iterator[str]:
    for node in nodes:
        present = inputs.summary_on(node.name)
        if present is None or present.is_package_sample or not node.gets_conf or node.was_running:
            continue
        if present.cluster_name and present.cluster_name != inputs.target_summary.cluster_name:
            yield (
                f"{node.name} holds a configuration of the cluster {present.cluster_name}, which does not run; it is "
                "kept beside the new one as corosync.conf.corotui-previous."
            )
    refused = any(find_absent_addresses(inputs, nodes))
    for diagnostic in inputs.diagnostics:
        if refused and diagnostic.code == ELSEWHERE:
            continue  # a refusal says it
        # "wrong": corosync accepts it and does something else than the author meant
        if diagnostic.severity is Severity.WARNING or (
            diagnostic.severity is Severity.ERROR and diagnostic.stage == "wrong"
        ):
            yield f"corosync.conf:{diagnostic.line}: {diagnostic.message}"


_CONFIG_VERSION = "totem.config_version"
_KNOWN_SINCE = Version(2, 1)
"""The first release that knows config_version."""


def with_raised_version(inputs: PlanInputs, rollouts: int = 1) -> tuple[PlanInputs, VersionRaise | None]:
    """Returns the inputs with a config_version in the file that is above all others, and what was changed in the file.

    `rollouts`: how many files are rolled out one after another; the given one is the last.

    A node that joins a ring of another number exits: "Received config version (9) is different than my config version
    (2)! Exiting" (exec/cmap.c, 3.1.7). A number that is 0 or missing is never compared. The file keeps its number if
    every running daemon has this very configuration, if no daemon and no other file has a number, and if the file
    cannot be edited: corosync refuses such a file in any case.
    """
    own = config_version(parse(inputs.conf)) or 0
    held, where = max(_held_versions(inputs), default=(0, ""), key=lambda each: each[0])
    # A file of the same number with other content is a hand edit that no daemon has read; it is only replaced.
    differences = map(inputs.running_diff, inputs.in_ring)
    is_in_force = own >= held and all(each is not None and not each.changes for each in differences)
    if inputs.target_release < _KNOWN_SINCE or is_in_force:
        return inputs, None
    new = held + rollouts
    if own >= new or held == 0:
        return inputs, None
    try:
        raised = edit.set_option(parse(inputs.conf), _CONFIG_VERSION, str(new)).document
    except UsageError:
        return inputs, None
    given_sha256 = inputs.conf_sha256
    return replace(inputs, conf=raised.data, given_sha256=given_sha256), VersionRaise(own, new, f"{where} {held}")


def _held_versions(inputs: PlanInputs) -> Iterator[tuple[int, str]]:
    """The numbers that daemons and files have, each with who has it. The file that is rolled out does not count."""
    for name in inputs.in_ring:
        yield parse_int(inputs.snapshots[name].cmap.get(_CONFIG_VERSION)) or 0, f"corosync on {name} runs with"
    for name in inputs.names:
        if (conf := inputs.ring_file(name)) and conf != inputs.conf:
            yield config_version(parse(conf)) or 0, f"corosync.conf on {name} has"


def conf_without_links(conf: bytes, links: Collection[int]) -> bytes:
    """Returns the file that is rolled out before `conf`: without these links, and with a config_version one below.

    Raises UsageError for a file that cannot be edited.
    """
    document = edit.remove_links(parse(conf), links).document
    own = config_version(document) or 0
    return edit.set_option(document, _CONFIG_VERSION, str(own - 1)).document.data if own > 1 else document.data


@dataclass(frozen=True, slots=True)
class Situation:
    """What a plan for daemons, packages or the key is made from."""

    inputs: PlanInputs
    """The nodes that answer, their files and daemons. `inputs.conf` is the file that the ring runs on."""
    current: Ring
    """The ring as these nodes see it."""


async def take_situation(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    needed: Sequence[str] = (),
    *,
    moves_resources: bool = False,
) -> Situation:
    """Asks all nodes with a connection. Changes nothing.

    `conf`: the directory's corosync.conf; the ring's own counts where its nodes agree on one. A node without a
    connection is left out, unless it is in the ring or `needed`, as all nodes are by default: then its error is raised.
    """
    answering = shells.for_nodes(name for name in shells.ok if name in facts)
    _require(shells, facts, needed or [node.name for node in cluster.nodes])
    reached = replace(cluster, nodes=tuple(node for node in cluster.nodes if node.name in answering.ok))
    release = release_for(facts, cluster.install)
    key_path = summary.summarise(conf or b"", release).key_path
    snapshots = await take_snapshots(answering, key_path=key_path)
    base = conf if conf is not None else next((each.conf for each in snapshots.values() if each.conf), None)
    if base is None:
        raise RefusedError("No node has a corosync.conf, and there is none in the directory.")
    base = PlanInputs(reached, base, facts, snapshots).current_conf or base
    if (running := summary.summarise(base, release).key_path) != key_path:
        snapshots = await take_snapshots(answering, key_path=running)
    inputs = PlanInputs(reached, base, facts, snapshots, moves_resources=moves_resources)
    current = await ring_query.query_ring(answering, expected_ring(cluster.nodes, base, inputs.target_release))
    _require(shells, facts, [name for name in current.members if name in shells.by_node])
    return Situation(inputs, current)


def _require(shells: Shells, facts: Mapping[str, NodeFacts], names: Sequence[str]) -> None:
    """Raises the error of the first of these nodes that has no connection or no facts.

    A node may have a connection and no facts: its sudo hangs.
    """
    for name in names:
        if shells.shell(name) and name not in facts:  # `shell` raises the error of a node without a connection
            raise WorkError("its facts could not be gathered.", node=name, next_step="`corotui facts` says why.")


async def plan_service_change(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    request: ServiceRequest,
    *,
    moves_resources: bool = False,
) -> Plan:
    """Asks the nodes and returns what the request would do. Changes nothing.

    `moves_resources` as in PlanInputs. Raises UsageError for a name that cluster.toml does not have, and as
    `take_situation` does.
    """
    names = tuple(node.name for node in cluster.nodes)
    if unknown := [name for name in request.nodes if name not in names]:
        raise UsageError(f"cluster.toml has no node {unknown[0]}. It has {', '.join(names)}.", changed="")
    chosen = tuple(dict.fromkeys(request.nodes)) or names
    situation = await take_situation(shells, cluster, conf, facts, chosen, moves_resources=moves_resources)
    return make_service_plan(situation, chosen, request)


def make_service_plan(situation: Situation, chosen: Sequence[str], request: ServiceRequest) -> Plan:
    """Returns the plan for these nodes. Pure.

    A node that runs corosync is not started, and a node that does not is not stopped. Nodes are restarted one after
    another if the ring keeps quorum that way.
    """
    inputs, current, verb = situation.inputs, situation.current, request.verb
    running = {name for name, snapshot in inputs.snapshots.items() if snapshot.running}
    affected = [name for name in chosen if verb == "restart" or (name in running) == (verb == "stop")]
    starting, stopping = ([] if verb == other else affected for other in ("stop", "start"))
    after = running - set(affected) if verb == "stop" else running | set(affected)
    present = tuple(name for name in inputs.names if name in after)
    quorate = _is_quorate_after(situation, present)
    alone = [forecast_stop(current, [name]) for name in affected]
    wanted = request.order or (StartOrder.ROLLING if all(each.keeps_quorum for each in alone) else StartOrder.TOGETHER)
    order = wanted if verb == "restart" and affected else StartOrder.TOGETHER
    rolls = order is StartOrder.ROLLING
    forecasts = alone if rolls else [forecast_stop(current, affected)]
    worst = min(forecasts, key=lambda each: (each.keeps_quorum, each.votes_left or 0))
    keeps = worst.keeps_quorum and bool(stopping)
    gap = describe_gap(inputs.target_effects)
    loss = f"{gap} for each of them" if rolls and len(affected) > 1 else gap
    if verb == "stop":
        loss = "no quorum until enough of them are started again"
    if verb == "start":
        price = _describe_start(current, quorate=quorate)
    elif keeps:
        price = worst.sentence
    else:
        price = f"{worst.sentence}: {loss}" if current.quorate else worst.reason
    idle = [name for name in inputs.snapshots if name not in affected]
    actions = dict.fromkeys(affected, ServiceAction(verb)) | dict.fromkeys(idle, ServiceAction.NONE)
    plan = build_plan(inputs, ServiceActions(actions, order))
    title = f"{verb.capitalize()} of {', '.join(affected) or 'no node'}"
    plan = replace(plan, service_change=ServiceChange(title, verb, tuple(affected), present, quorate))
    return replace(
        plan,
        keeps_quorum=keeps,
        may_lose_quorum=current.quorate and not keeps,
        title=title,
        summary=(*step_sentences(plan_steps(plan, price), price), *_describe_more(verb, affected, rolls=rolls)),
        warnings=tuple(
            f"{name}: {CONF_PATH} is not the file of the other nodes; corosync starts with it."
            for name in starting
            if inputs.conf_action(name) is ConfAction.WRITE
        ),
        refusals=(
            *_refuse_other_version(inputs, starting),
            *_refuse_other_values(inputs, starting, order),
            *_refuse_unheard(inputs, starting),
            *refuse_full_stop(inputs.facts, plan.nodes, order, keeps_quorum=keeps),
            *(_refuse_lost_quorum(current, loss) if stopping and not keeps else ()),
            *refuse_pacemaker(inputs.pacemaker, stopping, order, plan.kept_resources),
        ),
    )


def _describe_start(current: Ring, *, quorate: bool) -> str:
    """Returns what a start does to quorum. `quorate`: whether the ring has quorum afterwards."""
    if current.quorate:
        return "quorum is there already"
    return "quorum comes back with it" if quorate else "not enough votes for quorum even then"


def _describe_more(verb: ServiceVerb, affected: Sequence[str], *, rolls: bool) -> Iterator[str]:
    """Says what an operator may not expect of a stop, and of a restart of several nodes."""
    if verb == "stop" and affected:
        yield "It starts again with the machine where its service is enabled."
    if rolls and len(affected) > 1:
        yield "The next one is stopped only when every node sees the one before again, with its links."


def _is_quorate_after(situation: Situation, present: Sequence[str]) -> bool:
    """Whether the votes of these nodes make quorum, by the file."""
    current, inputs = situation.current, situation.inputs
    votes, effects = votes_in_file(inputs, present), inputs.target_effects
    waits = effects.wait_for_all and not current.quorate and len(present) < effects.nodes
    return bool(present) and (votes is None or (votes.has_quorum and not waits))


def _refuse_lost_quorum(current: Ring, loss: str) -> Iterator[Refusal]:
    if current.quorate:
        yield Refusal(
            "quorum",
            f"The ring loses quorum: {loss}.",
            next_step="Say --allow-quorum-loss if that may be.",
            consent=Consent.QUORUM,
        )


def _refuse_stopped(
    inputs: PlanInputs, names: Sequence[str], change: str, *, otherwise: str = " first"
) -> Iterator[Refusal]:
    """Refuses a change that only a running ring can prove, if corosync does not run on some of these nodes.

    `change` names the change, `otherwise` ends the advice to start corosync.
    """
    if stopped := [name for name in names if not inputs.snapshots[name].running]:
        yield Refusal(
            "not-running",
            f"corosync does not run on {', '.join(stopped)}, so {change} could not be proved by the ring.",
            next_step=f"Start it (`corotui start`){otherwise}.",
        )


def _refuse_other_version(inputs: PlanInputs, affected: Sequence[str]) -> Iterator[Refusal]:
    """A corosync that joins a ring of another config_version ends at once (exec/cmap.c, 3.1.7)."""
    ring = config_version(parse(inputs.conf)) or 0
    for name in affected:
        others = inputs.main_ring - {name}
        own = config_version(parse(inputs.snapshots[name].conf or b"")) or 0
        if others and own and ring and own != ring:
            yield Refusal(
                "config-version",
                f"Its corosync.conf has the config_version {own}, and the ring runs on {ring}: corosync ends at once.",
                node=name,
                next_step=rejoin_step(inputs, name)
                if is_proxmox(inputs.facts, name)
                else "`corotui apply` brings it the file of the others and starts it.",
            )


def _refuse_other_values(inputs: PlanInputs, affected: Sequence[str], order: StartOrder) -> Iterator[Refusal]:
    """A corosync that starts with another transport, encryption or the like does not hear the ring that runs."""
    together = set(affected) if order is StartOrder.TOGETHER else set()
    for name in affected:
        own = inputs.snapshots[name].conf
        maps = (inputs.snapshots[other].cmap for other in sorted(inputs.main_ring - together - {name}))
        running = next((each for each in maps if has_whole_map(each, inputs.target_release)), {})
        difference = running_diff(None, running, own or b"", inputs.target_release)
        if own is None or difference is None:
            continue
        links = running_links(running)
        separating = [
            change
            for change in difference.changes
            # Another address separates the node only on the ring's only link: else another link carries the ring.
            if change.parts_nodes or (links == {change.moved_link} and _is_other_address(change))
        ]
        if separating:
            yield Refusal(
                "unread-changes",
                f"Its corosync.conf has what the ring does not run with: {separating[0].phrase}. All nodes must agree "
                "on that, and this one would stay out.",
                node=name,
                next_step="Undo the change in the file, or give all nodes the same one and restart them `--together`.",
            )


def _refuse_unheard(inputs: PlanInputs, affected: Sequence[str]) -> Iterator[Refusal]:
    """Refuses to start a corosync that would stay alone: its key differs, or it encrypts and the ring does not."""
    target, others = inputs.target_summary, sorted(inputs.main_ring - set(affected))
    keys = {inputs.snapshots[name].sha256_of(target.key_path) for name in others}
    for name in affected if others else ():
        if inputs.facts[name].corosync.enforces_encryption and find_need(target.cmap, inputs.target_release):
            yield refuse_unready(f"corosync on {name}")
        elif target.needs_key and inputs.snapshots[name].sha256_of(target.key_path) not in keys:
            yield Refusal(
                "keys-differ",
                "Its authkey is not that of the ring, and it would stay alone.",
                node=name,
                next_step=f"`corotui apply --key-from {others[0]}` gives it that of the others, and starts it.",
            )


def _is_other_address(change: SettingChange) -> bool:
    """Whether both values are addresses. A name may mean the address that the daemon has."""
    return parse_address(change.old or "") is not None and parse_address(change.new or "") is not None


async def plan_key_rotation(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    *,
    moves_resources: bool = False,
) -> Plan:
    """Asks the nodes and returns the plan that gives all of them a new key. Changes nothing.

    Every node has to answer: one with the old key would never get into the ring again. Raises as `take_situation` does.

    All daemons are stopped and started with the new key, although corosync 3.1 reads the key again on a reload
    (exec/totemconfig.c, totem_reread_crypto_config, 3.1.7) and changes over in phases: load, activate, clear the old
    one (exec/cfg.c, message_handler_req_exec_cfg_reconfig_crypto). A node goes to the next phase when its own message
    comes back to it, not when all nodes are there. One that loads the key last then sends with a key that the others
    have cleared already. Measured on three practice nodes (corosync 3.1.7, libknet 1.25, token 1 s) with the key
    replaced on all nodes first, then one `corosync-cfgtool -R`: in 9 of 103 rotations one node left the ring, mostly
    the one before the sender in the ring's order; the two others kept quorum each time. Three of the nine were left
    alone and were back 5.7 to 6.6 s after the reload. A node that leaves is fenced where Pacemaker runs, and two of
    five that leave together take quorum with them, so no plan can say that quorum is kept. A rolling restart is no way
    either: nodes with different keys do not hear each other.
    """
    situation = await take_situation(shells, cluster, conf, facts, moves_resources=moves_resources)
    inputs, current = replace(situation.inputs, renews_key=True), situation.current
    actions = choose_service_actions(inputs)
    plan = build_plan(inputs, actions, writes_key=True)
    price = quorum_price(inputs, plan.nodes, plan.order)
    return replace(
        plan,
        title=f"Key rotation on {len(inputs.names)} nodes",
        may_lose_quorum=current.quorate,
        summary=tuple(step_sentences(plan_steps(plan, price), price)),
        report=PlanReport(price=price),
        refusals=(
            *_refuse_rotation(inputs),
            *_refuse_lost_quorum(current, price),
            *_refuse_stopped(inputs, inputs.names, "the new key"),
            *refuse_full_stop(inputs.facts, plan.nodes, plan.order),
            *refuse_pacemaker(inputs.pacemaker, inputs.names, plan.order, plan.kept_resources),
        ),
    )


def _refuse_rotation(inputs: PlanInputs) -> Iterator[Refusal]:
    if not inputs.target_summary.needs_key:
        yield Refusal(
            "no-key",
            "This ring is not encrypted, so no key is in use.",
            next_step="Set crypto_cipher and crypto_hash in corosync.conf, then `corotui apply` makes a key.",
        )
    elif inputs.current_conf is None and any(snapshot.running for snapshot in inputs.snapshots.values()):
        yield Refusal(
            "conf-differs",
            "The nodes run on different corosync.conf files.",
            next_step="`corotui plan` shows how they differ; `corotui apply` makes them the same.",
        )


async def plan_upgrade(
    shells: Shells,
    directory: Directory,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    request: UpgradeRequest,
    *,
    moves_resources: bool = False,
) -> Plan:
    """Asks the nodes and their repositories, and returns what an upgrade would do. It only refreshes package lists.

    Where cluster.toml has corosync built from source, the packages are those of the last build. Every node has to
    answer. Raises RefusedError if there is no such version or it is not built, and as `take_situation` does.
    """
    situation = await take_situation(shells, cluster, conf, facts, moves_resources=moves_resources)
    names = situation.inputs.names
    if cluster.install.method is InstallMethod.SOURCE:
        store = package_store_of(directory)
        builds = find_builds(cluster, facts, store, upstream_version(request.to))
        installed = await on_each(names, lambda name: query_replaced(shells.shell(name), builds[name]))
        installed.raise_all()
        return make_build_upgrade_plan(situation, installed.ok, builds, store)
    results = await on_each(names, lambda name: query_versions(facts[name], shells.shell(name)))
    results.raise_all()
    return make_upgrade_plan(situation, results.ok, request.to)


def make_upgrade_plan(situation: Situation, versions: Mapping[str, PackageVersions], to: str = "") -> Plan:
    """Returns the plan for packages of the repositories. Pure.

    Raises RefusedError if the nodes cannot all get that version.
    """
    target = choose_version(versions, to)
    facts = situation.inputs.facts
    swaps = {
        name: PackageSwap(facts[name].os.package_tool, facts[name].service_manager, each.installed, target)
        for name, each in versions.items()
        if each.version != target
    }
    return _make_plan(situation, {name: each.version for name, each in versions.items()}, target, swaps)


def make_build_upgrade_plan(
    situation: Situation,
    installed: Mapping[str, Mapping[str, InstalledPackage]],
    builds: Mapping[str, tuple[Package, ...]],
    store: PackageStore,
) -> Plan:
    """Returns the plan for packages that were built. Pure. Raises RefusedError for a node without a package."""
    facts, install = situation.inputs.facts, situation.inputs.cluster.install
    present = {
        name: next((each.version for each in packages.values() if each.component == "corosync"), "")
        for name, packages in installed.items()
    }
    _refuse_missing(present)
    target = next(package.version for package in next(iter(builds.values())) if package.name == BUILT_COROSYNC)
    swaps = {
        name: PackageSwap(
            facts[name].os.package_tool,
            facts[name].service_manager,
            {package: each.version for package, each in packages.items()},
            target,
            builds[name],
            str(store.folder),
        )
        for name, packages in installed.items()
        if not is_installed(builds[name], packages)
    }
    plan = _make_plan(situation, present, target, swaps)
    if install.version in ("", upstream_version(target)):
        return plan
    warning = f'cluster.toml says version = "{install.version}" under [install]; what it installs later is that one.'
    return replace(plan, warnings=(*plan.warnings, warning))


def _make_plan(situation: Situation, present: Mapping[str, str], target: str, swaps: Mapping[str, PackageSwap]) -> Plan:
    """Returns the plan that replaces packages on one node after another.

    `present`: the version of corosync's package on every node. `swaps`: node -> new packages, for nodes that change.
    """
    changed = list(swaps)
    plan = make_service_plan(situation, changed, ServiceRequest("restart", order=StartOrder.ROLLING))
    if not changed:
        return replace(plan, title=f"Upgrade to corosync {target}", summary=())
    stopped = _refuse_stopped(situation.inputs, changed, "the upgrade there", otherwise=", or install there by hand")
    title = f"Upgrade of {', '.join(changed)} to corosync {target}"
    assert plan.service_change is not None
    return replace(
        plan,
        title=title,
        service_change=replace(plan.service_change, title=title),
        nodes=tuple(replace(node, packages=swaps.get(node.name)) for node in plan.nodes),
        summary=(_describe(present, swaps[changed[0]], changed), *plan.summary, _WAY_BACK),
        refusals=(*_refuse_series(present, target), *stopped, *plan.refusals),
    )


_WAY_BACK = (
    "Before the first node is stopped, all of them keep their present packages, fetch the new ones and rehearse both "
    "ways; a node that does not come back gets its earlier ones again, and the rest is not touched."
)


def choose_version(versions: Mapping[str, PackageVersions], to: str) -> str:
    """Returns the version that all nodes get. Raises RefusedError if there is none that all of them can get.

    A node that has it already needs no repository for it.
    """
    _refuse_missing({name: each.version for name, each in versions.items()})
    offered = [(*each.complete(), each.version) for each in versions.values()]
    common = [version for version in dict.fromkeys(offered[0]) if all(version in each for each in offered)]
    fitting = [version for version in common if not to or to in (version, upstream_version(version))]
    if fitting:
        return fitting[0]
    everywhere = "; ".join(
        f"{name}: {', '.join(dict.fromkeys(each))}" for name, each in zip(versions, offered, strict=True)
    )
    wanted = f"corosync {to}" if to else "one version of corosync"
    raise RefusedError(
        f"Not all nodes can get {wanted} with its libraries ({everywhere}).",
        next_step="Give all nodes the same repositories, or choose another version by --to.",
    )


def _release(version: str) -> Version | None:
    return version_or_none(upstream_version(version))


def _refuse_missing(present: Mapping[str, str]) -> None:
    missing = [name for name, version in present.items() if not version]
    if missing:
        raise RefusedError(
            f"No package of corosync is installed on {', '.join(missing)}.",
            next_step="`corotui apply` installs it. If corotui built what runs there, say so in cluster.toml: method = "
            '"source" under [install].',
        )


def _describe(present: Mapping[str, str], swap: PackageSwap, changed: Sequence[str]) -> str:
    before: dict[str, list[str]] = {}
    for name in changed:
        before.setdefault(present[name], []).append(name)
    groups = "; ".join(
        f"{', '.join(names)}: corosync {version} becomes {swap.after}" for version, names in before.items()
    )
    if not swap.built:
        return f"{groups}, with {', '.join(sorted(swap.before))}."
    built = ", ".join(f"{package.component} {upstream_version(package.version)}" for package in swap.built)
    return f"{groups}, as built by corotui: {built}."


def _refuse_series(present: Mapping[str, str], target: str) -> Iterator[Refusal]:
    """Refuses an upgrade to another series: corosync 1.4, 2 and 3 do not talk to each other."""
    after = _release(target)
    apart = [
        name
        for name, version in present.items()
        if after is None or (now := _release(version)) is None or now.grammar != after.grammar
    ]
    if apart:
        yield Refusal(
            "series-apart",
            f"{', '.join(apart)} has corosync {present[apart[0]]}, which does not talk to {target}: a node "
            "after another cannot be upgraded.",
            next_step="Stop all nodes (`corotui stop`), install there, convert corosync.conf (`corotui conf convert`), "
            "then `corotui apply`.",
        )
