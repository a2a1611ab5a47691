"""Checks for the data of databases: the repairs before a node returns, and the emergency settings."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import SEEN
from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Risk, Severity
from corotui.cluster.operator_commands import in_sentence
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, subjects_on
from corotui.cluster.text import visible_line
from corotui.diagnosis.doctor.checks.lost_members import uncompared_members
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name
from corotui.monitor.data_at_stake import sightings
from corotui.monitor.pacemaker_checks.codes import SUSPENDED, WRITES_BLOCKED
from corotui.monitor.pacemaker_checks.fencing import fencing_obstacle
from corotui.monitor.pacemaker_checks.findings import hold_finding
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.commands import cleanup_remedy, hold_remedy, node_cleanup_command, removal_remedy
from corotui.stack.pacemaker.moves import MOVE_PREFIX
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import Location
from corotui.stack.pacemaker.values import HOLD_PREFIX
from corotui.stack.replication.layout import copy_obstacle
from corotui.stack.replication.postgresql import is_synchronous_candidate
from corotui.stack.replication.repair import (
    DataDamage,
    DataProblem,
    Promoted,
    copy_commands,
    data_problems,
    fatal_starts,
    kept_directory,
    promoted_nodes,
    recovery_command,
    resumption_command,
    running_primary,
    stop_command,
    suspension_command,
    unchecked_starts,
    unlock_command,
)
from corotui.stack.replication.stored import Database, DataReading, DataState, StoredData, UnreadData

DISK_FULL = "data-disk-full"
UNREAD = "data-unread"
STOP_OUTDATED = "failed-stop-outdated"
RETURN_UNSAFE = "return-unsafe"
MOVE_LEFT = "constraint-left-over"
_PAF_PRIMARY_SCORE = 1001
"""PAF 2.3 gives this score to the primary, and at most 1000 to a standby (pgsqlms, _check_locations)."""
_CONSEQUENCES = {
    DataDamage.CRASHED: "PostgreSQL must recover the data before Pacemaker looks at it.",
    DataDamage.DIVERGED: "It cannot follow the primary, and may have writes that exist nowhere else.",
    DataDamage.MISSING: "Usually, a repair has not finished, a file system is not mounted, or the path is wrong.",
    DataDamage.LOCKED: "The agent does not start the instance while that file exists.",
    DataDamage.AHEAD: "Do not replace this data. Writes to the running primary make the two copies differ further.",
    DataDamage.OUTDATED: "It must not be promoted. That would lose the writes that only the other node has.",
    DataDamage.UNCOMPARED: "It may have diverged, so it must not rejoin yet.",
}
_IF_UNREADABLE = (
    "If that hangs, check the storage. If the control file is damaged, move the data aside, and run the doctor again."
)
_GALERA_RETURN = (
    "If {node} may have writes that the other members lack, first save a copy of its data directory, and then delete "
    "grastate.dat there, so that Galera replaces its data. corotui does not check that"
)
_WAL_REMOVED = "It cannot catch up. To keep that from recurring, use a replication slot or raise wal_keep_size."


def data_findings(context: DiagnosisContext) -> Iterator[Finding]:
    """Yield the repairs that the databases need, and the settings and constraints that a repair has left."""
    view = pacemaker_view(context)
    yield from _full_disks(context)
    for problem in _open_problems(context, view):
        yield _repair_finding(context, view, problem)
    yield from _unread_data(context)
    yield from _suspensions(context, view)
    if view is not None:
        yield from _failed_stops(context, view)
        yield from _unsafe_returns(context, view)
        yield from _uncompared_returns(context, view)
        yield from _own_constraints(context, view, problems_in(context))


def steps_before_start(context: DiagnosisContext) -> dict[str, str]:
    """Return the nodes on which Pacemaker must not start yet, each with what must happen first."""
    steps = {}
    for finding in _unread_data(context):
        steps[finding.node or ""] = finding.remedies[0].title
    for problem in _open_problems(context, pacemaker_view(context)):
        if _delays_start(context, problem):
            node = _node_of(context, problem.data).name
            steps[node] = f"repair the database on {node}"
    return steps


def _open_problems(context: DiagnosisContext, view: PacemakerView | None) -> list[DataProblem]:
    return [problem for problem in problems_in(context) if not _is_being_recovered(context, view, problem)]


def problems_in(context: DiagnosisContext) -> list[DataProblem]:
    """Return a problem for each stopped instance that needs a repair."""
    resources = {data.database.resource for data in context.stored}
    last_seen = {name: sightings(name, context.history).recorded_primary for name in resources}
    return list(data_problems(context.stored, _promoted(context), last_seen))


def _promoted(context: DiagnosisContext) -> Promoted:
    return promoted_nodes(next((node.pacemaker for node in context.nodes if node.pacemaker), None))


def hold_fix(context: DiagnosisContext, view: PacemakerView, resource: Resource, node: str) -> Remedy:
    """Return the remedy that keeps a resource off a node. It runs elsewhere, because that node may be fenced."""
    remedy = hold_remedy(view.state, resource, node)
    online = {member.name for member in view.state.members if member.online and not member.unclean} - {node}
    others = [other.name for other in context.nodes if other.reachable and pacemaker_name(other, view.state) in online]
    return replace(remedy, node=others[0]) if others else remedy


def _node_of(context: DiagnosisContext, data: StoredData) -> NodeEvidence:
    return next(node for node in context.nodes if data in node.stored)


def _is_being_recovered(context: DiagnosisContext, view: PacemakerView | None, problem: DataProblem) -> bool:
    """True while Pacemaker works on the instance. Its agent restarts a database that crashes under its control."""
    if view is None or problem.damage is not DataDamage.CRASHED:
        return False
    if not _node_of(context, problem.data).facts.pacemaker_running or _stuck_resource(view, problem.data):
        return False
    return any(problem.data.node in resource.nodes for resource in view.members(problem.data.database.resource))


def _stuck_resource(view: PacemakerView, data: StoredData) -> Resource | None:
    """Return the resource if its stop has failed on the node, and no fencing will end that."""
    is_unclean = any(node.name == data.node and node.online and node.unclean for node in view.state.nodes)
    cannot_fence = is_unclean and bool(fencing_obstacle(view, data.node))
    for resource in view.members(data.database.resource):
        has_failed = any(item.node == data.node and item.task == "stop" for item in view.failures(resource))
        if has_failed and (cannot_fence or data.node in resource.blocked_on):
            return resource
    return None


def _failed_stops(context: DiagnosisContext, view: PacemakerView) -> Iterator[Finding]:
    """Pacemaker does not look again after a failed stop, so it misses that the instance has been repaired."""
    for data in context.stored:
        resource = _stuck_resource(view, data)
        if resource is not None and data.state is DataState.STOPPED:
            node = _node_of(context, data).name
            yield Finding(
                Severity.ERROR,
                STOP_OUTDATED,
                f"Pacemaker still counts the failed stop of {resource.name} on {node}, which is now shut down cleanly.",
                node=node,
                remedies=(cleanup_remedy(view.state, replace(resource, blocked=False), may_fail_again=False),),
                basis=SEEN,
            )


def _delays_start(context: DiagnosisContext, problem: DataProblem) -> bool:
    """True if Pacemaker must not start on the node yet. A hold makes its start harmless."""
    data = problem.data
    return data.node not in data.database.unprobed_nodes and not _node_of(context, data).facts.pacemaker_running


def _unread_data(context: DiagnosisContext) -> Iterator[Finding]:
    """A start of Pacemaker would be refused on these nodes, and so would the end of a hold."""
    for node in context.nodes:
        for data in node.unread_data:
            is_unchecked = not node.facts.pacemaker_running and bool(unchecked_starts([data], [data.node]))
            if not is_unchecked and data.node not in data.database.held_nodes:
                continue
            yield Finding(
                Severity.ERROR,
                UNREAD,
                f"{node.name} must not rejoin yet, because {data.describe()}.",
                node=node.name,
                why="If the database has crashed, Pacemaker would fence the node.",
                remedies=(_reading_remedy(data, node.name),),
                basis=SEEN,
            )


def _reading_remedy(data: UnreadData, node: str) -> Remedy:
    if data.tool:
        manual = f"corotui needs {data.tool} to check the database. Nothing shows that the data is damaged."
        return Remedy(f"repair {data.tool} on {node}", node, manual=manual)
    test = command("runuser", "-u", data.database.user, "--", f"{data.database.programs}/pg_controldata")
    manual = f"Run `{test} {command(data.database.data)}` on {node}. {_IF_UNREADABLE}"
    return Remedy(f"make the data on {node} readable", node, manual=manual)


def _full_disks(context: DiagnosisContext) -> Iterator[Finding]:
    for data in context.stored:
        if data.full_path:
            node = _node_of(context, data).name
            manual = "Enlarge the file system, or delete files that are not the database's. Never delete WAL files."
            usage = command("du", "-xsh", data.full_path)
            yield Finding(
                Severity.ERROR,
                DISK_FULL,
                f"The file system of {data.full_path} on {node} is full.",
                node=node,
                why=f"{data.database.resource} needs free space there to write, and to recover from a crash.",
                remedies=(Remedy(f"free space on {node}", node, manual=f"{manual} `{usage}` shows its own size."),),
                basis=SEEN,
            )


def _repair_finding(context: DiagnosisContext, view: PacemakerView | None, problem: DataProblem) -> Finding:
    data = problem.data
    node = _node_of(context, data)
    why = _WAL_REMOVED if problem.lacks_wal else _CONSEQUENCES[problem.damage]
    if fatal_starts(context.stored, _promoted(context), [data.node]) and not node.facts.pacemaker_running:
        why += f" Do not start Pacemaker on {node.name} yet, because the node would be fenced."
    if problem.newer and problem.damage is DataDamage.LOCKED:
        why = f"Do not remove that file, because {problem.newer} was the primary later and must start first."
    elif problem.rival:
        why = f"{problem.rival} was a primary too, and the files do not show which of the two has the newer data."
    remedies = _repairs(context, problem, node.name)
    resources = view.members(data.database.resource) if view else []
    is_exposed = node.facts.pacemaker_running and data.node not in data.database.unprobed_nodes
    # The lock already keeps the instance from starting. A failed query may work the next time.
    needs_hold = is_exposed and problem.damage not in (DataDamage.LOCKED, DataDamage.UNCOMPARED)
    if view and resources and needs_hold and not _stuck_resource(view, data):
        remedies = (hold_fix(context, view, resources[0], data.node),)  # or Pacemaker could start it during the repair
    if problem.damage is DataDamage.OUTDATED:
        remedies = _steps_for_outdated(context, view, problem)
    timeline = f"the instance is on timeline {data.lineage.timeline}"
    return Finding(
        Severity.ERROR,
        problem.damage.value,
        f"{problem.reason}.",
        node=node.name,
        why=why,
        evidence=(Evidence(timeline, node.name, "pg_controldata"),) if data.lineage.timeline else (),
        remedies=remedies,
        basis=SEEN,
    )


def _steps_for_outdated(
    context: DiagnosisContext, view: PacemakerView | None, problem: DataProblem
) -> tuple[Remedy, ...]:
    """Return the steps that keep an outdated instance from being promoted, and that bring the last primary back."""
    data = problem.data
    node = _node_of(context, data)
    resource = next(iter(view.members(data.database.resource)), None) if view else None
    is_held = data.node in data.database.held_nodes
    # A copy that can be read has findings of its own.
    is_newer_read = any(other.node == problem.newer and other.lineage.timeline for other in context.stored)
    if view is None or resource is None:  # a hold can be neither set nor ended before Pacemaker runs on some node
        return () if is_newer_read or is_held else (_return_of(problem.newer), _last_resort(problem, node.name, ()))
    if not is_held and (is_newer_read or node.facts.pacemaker_running):
        return (hold_fix(context, view, resource, data.node),)  # the node can then run, and give its vote
    if is_newer_read:
        return ()
    first = _return_of(problem.newer)
    starts_at_boot = any(other.facts.pacemaker_enabled == "enabled" for other in context.nodes)
    if starts_at_boot and problem.newer in lost_primaries(view, data.database):
        first = hold_fix(context, view, resource, problem.newer)
    releases: list[str] = []
    for hold in _holds(view):
        if hold.node == data.node and resource in view.members(hold.resource):
            releases += _release(view, hold).commands
    return (first, _last_resort(problem, node.name, releases))


def _return_of(node: str) -> Remedy:
    manual = "Power it on. If it is on, corotui needs SSH and root there to read its data."
    return Remedy(f"bring {node} back", privileged=False, manual=manual)


def _last_resort(problem: DataProblem, node: str, releases: Sequence[str]) -> Remedy:
    recovery = [recovery_command(problem.data)] if problem.data.state is DataState.CRASHED else []
    manual = (
        f"Do this only if the data of {problem.newer} is lost for good, or is older. Writes that only it has are lost."
    )
    commands = (*recovery, *releases)
    title = f"continue with the data of {node}"
    return Remedy(title, node, risk=Risk.RING, manual=manual, manual_commands=commands, decides=True)


def _repairs(context: DiagnosisContext, problem: DataProblem, node: str) -> tuple[Remedy, ...]:
    data = problem.data
    name = data.database.resource
    if problem.damage is DataDamage.CRASHED:
        return (_recovery(context, data, node),)
    if problem.damage is DataDamage.LOCKED:
        return () if problem.newer else (_unlocking(context, problem, node),)
    if problem.damage is DataDamage.UNCOMPARED:
        manual = f"corotui needs SSH and root there, and must be able to run pg_controldata on {data.database.data}."
        return (Remedy(f"make the data of {name} on {problem.primary} readable", manual=manual),)
    primary = running_primary(context.stored, name)
    if primary is None or not problem.primary:
        return ()
    if problem.damage is DataDamage.AHEAD:
        return (_end_of_older_primary(context, primary, node),)
    copy = _copy(problem, primary, node)
    rebuild = next((service.rebuild for service in context.cluster.services if service.name == name), "")
    if not rebuild:
        return (copy,)
    variables = (f"COROTUI_SERVICE={name}", f"COROTUI_NODE={node}", f"COROTUI_PRIMARY={problem.primary}")
    own = Remedy(
        f"rebuild {name} on {node} with {in_sentence(rebuild)}",
        node,
        (f"cd / && {command('env', *variables, 'sh', '-c', rebuild)}",),
        risk=Risk.NODE,
        consequence=f"Unless that command keeps the old data, the writes that only {node} has will be lost",
        rebuilds=name,
        rebuild_text=rebuild,
    )
    return (own, copy)


def _recovery(context: DiagnosisContext, data: StoredData, node: str) -> Remedy:
    """A crashed primary has no trace of what happened after its crash, so any unread node may have taken over."""
    title = f"recover {data.database.resource} on {node}"
    manual = "This replays the instance's own WAL and shuts it down. No client can connect meanwhile."
    if data.is_primary and (unread := format_list(_unread_nodes(context, data.database), most=3)):
        title += f", but {unread} may have newer data"
        manual += (
            f" corotui cannot read the data of {unread}. If a takeover has followed the crash, a promotion of {node} "
            f"loses the writes since then. Bring {unread} back first, if you can."
        )
    return Remedy(title, node, manual=manual, manual_commands=(recovery_command(data),))


def _unread_nodes(context: DiagnosisContext, database: Database) -> list[str]:
    """Return the nodes that may have a copy of the database, and whose files were not read."""
    without_copy = set(database.unprobed_nodes) - set(database.held_nodes)
    unread = [node.name for node in context.nodes if not any(data.database == database for data in node.stored)]
    return [name for name in unread if name not in without_copy]


def _unlocking(context: DiagnosisContext, problem: DataProblem, node: str) -> Remedy:
    data = problem.data
    name = data.database.resource
    if problem.rival:
        manual = (
            f"Compare PostgreSQL's logs on both nodes. Remove {data.database.lock_file} only on the node that was "
            "the primary last. On the other node, that would lose the newer writes."
        )
        return Remedy(f"find the last primary of {name}", risk=Risk.RING, manual=manual)
    line = unlock_command(data)
    if _node_of(context, data).facts.pacemaker_running:
        line += f" && {node_cleanup_command(name, data.node)}"
    manual = (
        f"Do this only if no other node was the primary after {node}. Otherwise start that node first, because "
        "its writes would be lost."
    )
    return Remedy(f"unlock {name} on {node}", node, risk=Risk.RING, manual=manual, manual_commands=(line,))


def _end_of_older_primary(context: DiagnosisContext, primary: StoredData, newer: str) -> Remedy:
    name = primary.database.resource
    node = _node_of(context, primary).name
    if primary.node in _promoted(context).get(name, ()):
        manual = (
            f"Each copy may have writes that the other lacks. Save both, and let the owner of the data decide. To keep "
            f"that of {newer}, disable {name} and rebuild {node}. To keep that of {node}, rebuild {newer}."
        )
        return Remedy(f"decide which data of {name} to keep", risk=Risk.RING, manual=manual)
    return Remedy(
        f"stop the older {name} on {node}",
        node,
        risk=Risk.NODE,
        manual="Pacemaker has not promoted this instance. Its clients are disconnected, and no data is deleted.",
        manual_commands=(stop_command(primary),),
    )


def _copy(problem: DataProblem, primary: StoredData, node: str) -> Remedy:
    """Return the copy with its commands, or with the reason why they would not work."""
    data = problem.data
    title = f"copy {data.database.resource} from {primary.node} to {node}"
    manual = (
        f"If its file system is not mounted, mount it instead. Otherwise move aside all that {data.database.data} "
        f"still has, and delete nothing. Copy the data of {primary.node} into it with pg_basebackup. Then restore the "
        f"configuration files of {node}, including its primary_conninfo."
    )
    if problem.damage is DataDamage.MISSING:  # the commands need the node's own configuration files
        return Remedy(title, node, manual=manual)
    obstacle = copy_obstacle(node, data.layout, primary.node, primary.layout)
    if obstacle is not None:
        manual = (
            f"corotui prints no commands, because {obstacle}. Save the old data, and rebuild the standby with your "
            "own procedure. With `rebuild` in cluster.toml, corotui runs that procedure for you."
        )
        return Remedy(title, node, manual=manual)
    manual = (
        f"The old data stays in {kept_directory(data)}. {node} keeps its own .conf files, so correct any error in them "
        "first. If the second command fails, repeat the first two."
    )
    return Remedy(title, node, manual=manual, manual_commands=copy_commands(data, primary.node))


def offer_release(context: DiagnosisContext, _: Sequence[Finding], finding: Finding) -> tuple[Remedy, ...]:
    """Add the decision to let hanging writes continue, after the repair. The agent `pgsql` manages the setting."""
    if finding.code != WRITES_BLOCKED:
        return finding.remedies
    # Only a standby's own finding can say how to repair it.
    general = tuple(replace(remedy, is_general=True) for remedy in finding.remedies)
    primary = running_primary(context.stored, finding.place)
    if primary is None or not primary.database.is_paf or not primary.synchronous_names:
        return general
    node = _node_of(context, primary).name
    release = Remedy(
        "let writes continue without a standby",
        node,
        (suspension_command(primary),),
        risk=Risk.NODE,
        consequence=f"Until you restore the setting, new writes exist only on {node}, and a failover loses them",
        suspends=finding.place,
    )
    if correction := _list_correction(context, primary):
        return (correction, release)
    return (*general, release)


def _list_correction(context: DiagnosisContext, primary: StoredData) -> Remedy | None:
    """Return the repair of a synchronous_standby_names that lists no standby of the cluster, if one is in sync."""
    view = pacemaker_view(context)
    if view is None:
        return None
    for member in view.state.members:
        if member.name != primary.node and is_synchronous_candidate(member.name, primary.synchronous_names):
            return None
    in_sync = []
    for resource in view.members(primary.database.resource):
        in_sync += [name for name, replica in resource.replicas.items() if replica.state is ReplicaState.IN_SYNC]
    if not in_sync:
        return None
    node = _node_of(context, primary).name
    manual = (
        f'On {node}, the setting is "{visible_line(primary.synchronous_names)}", which lists none of the standbys. '
        "Correct it where it is set, in postgresql.conf or with ALTER SYSTEM, and run `SELECT pg_reload_conf()` in "
        "psql. Check the setting on the other nodes too."
    )
    return Remedy(f"add {format_list(sorted(in_sync), most=3)} to synchronous_standby_names", node, manual=manual)


def _suspensions(context: DiagnosisContext, view: PacemakerView | None) -> Iterator[Finding]:
    for data in context.stored:
        if not data.suspended_names:
            continue
        name = data.database.resource
        node = _node_of(context, data).name
        remedy = Remedy(
            f"restore the synchronous replication on {node}",
            node,
            manual="Commits will wait for a standby again.",
            manual_commands=(resumption_command(data),),
        )
        has_standby = view is not None and any(
            replica.can_take_over for resource in view.members(name) for replica in resource.replicas.values()
        )
        yield Finding(
            Severity.WARNING,
            SUSPENDED,
            f"The synchronous replication of {name} is suspended on {node}.",
            node=node,
            why="A failover can lose acknowledged writes. Restore the setting once a standby is in sync.",
            remedies=(remedy,) if has_standby and data.state is DataState.RUNNING else (),
            basis=SEEN,
        )


def lost_primaries(view: PacemakerView, database: Database) -> Iterator[str]:
    """Yield the offline nodes without a hold that were lost as PAF's primary. A demotion lowers the score."""
    for node in view.state.members:
        was_primary = view.cib.promotion_score(database.resource, node.name) == _PAF_PRIMARY_SCORE
        if database.is_paf and was_primary and not node.online and node.name not in database.unprobed_nodes:
            yield node.name


def _unsafe_returns(context: DiagnosisContext, view: PacemakerView) -> Iterator[Finding]:
    if not any(node.facts.pacemaker_enabled == "enabled" for node in context.nodes):
        return
    reached = {data.node for data in context.stored} | {data.node for data in context.unread_data}
    for data in context.stored:
        database = data.database
        if running_primary(context.stored, database.resource) is not data:
            continue
        for node in lost_primaries(view, database):
            if node in reached:
                continue
            yield Finding(
                Severity.WARNING,
                RETURN_UNSAFE,
                f"{node} is offline, and still has the promotion score of the primary of {database.resource}.",
                node=node,
                why="If the instance has crashed and Pacemaker starts there at boot, the node will be fenced again.",
                remedies=tuple(hold_fix(context, view, item, node) for item in view.members(database.resource)),
                basis=SEEN,
            )


def _uncompared_returns(context: DiagnosisContext, view: PacemakerView) -> Iterator[Finding]:
    for resource, node, name in uncompared_members(context, view):
        yield Finding(
            Severity.WARNING,
            RETURN_UNSAFE,
            f"{node} is offline, and no member of {resource.name} is known to have run since before it left.",
            node=node,
            why="If the members were started without it, it may have writes that they lack. Its return would lose "
            "those, or make the copies differ.",
            remedies=(hold_fix(context, view, resource, name),),
            basis=SEEN,
        )


def _holds(view: PacemakerView) -> list[Location]:
    return [location for location in view.cib.locations if location.name.startswith(HOLD_PREFIX)]


def _is_repaired(
    context: DiagnosisContext, problems: Sequence[DataProblem], resources: Sequence[str], node: str
) -> bool:
    """True unless a database among the resources needs a repair on the node, or could not be read there."""
    readings: list[DataReading] = [*context.stored, *context.unread_data]
    if not any(data.database.resource in resources for data in readings):
        return True
    own = [data for data in readings if data.database.resource in resources and data.node == node]
    damaged = [problem.data for problem in problems]
    for data in own:
        if isinstance(data, UnreadData) or data.state is DataState.UNKNOWN or data in damaged:
            return False
    return bool(own)


def _has_members(view: PacemakerView, hold: Location) -> bool:
    return any(resource.has_members for resource in view.members(hold.resource))


def _release(view: PacemakerView, hold: Location) -> Remedy:
    """A start that failed before the repair would keep the resource off the node for good."""
    release = removal_remedy(f"let {hold.resource} run on {hold.node} again", view.state, hold)
    release = replace(
        release, consequence=f"If its earlier failure on {hold.node} is not corrected, it will fail again"
    )
    if _has_members(view, hold):  # corotui cannot read Galera's files, so only the operator knows if they are ready
        release = replace(release, risk=Risk.NODE, consequence=_GALERA_RETURN.format(node=hold.node), decides=True)
    failures = [failure for resource in view.members(hold.resource) for failure in view.failures(resource)]
    if not any(failure.node == hold.node for failure in failures):
        return release
    commands = (node_cleanup_command(hold.resource, hold.node), *release.commands)
    return replace(release, commands=commands, cleans_up=hold.resource)


def _own_constraints(
    context: DiagnosisContext, view: PacemakerView, problems: Sequence[DataProblem]
) -> Iterator[Finding]:
    """Yield a finding for each constraint that corotui has added."""
    for hold in _holds(view):
        resources = [resource.name for resource in view.members(hold.resource)]
        is_repaired = _is_repaired(context, problems, resources, hold.node)
        is_online = any(node.name == hold.node and node.online for node in view.state.nodes)
        is_stopping = any(hold.node in resource.nodes for resource in view.members(hold.resource))
        awaited = "repaired" if is_online else "back and repaired"
        why = f"The constraint {hold.name} stays until {hold.node} is {awaited}."
        if is_online and is_repaired and not _has_members(view, hold):
            why = f"{hold.node} is back, so the constraint {hold.name} can be removed."
        yield replace(
            hold_finding(hold.resource, hold.node, why),
            remedies=(_release(view, hold),) if is_online and is_repaired and not is_stopping else (),
            breaks=subjects_on(resources, Part.REDUNDANCY),
        )


def leftover_moves(context: DiagnosisContext) -> Iterator[Finding]:
    """`constraint-left-over`: the constraint of a move has returned with an older CIB. No change may be running."""
    view = pacemaker_view(context)
    if view is None:
        return
    for location in view.cib.locations:
        if location.name.startswith(MOVE_PREFIX):
            yield Finding(
                Severity.WARNING,
                MOVE_LEFT,
                f"The constraint {location.name} is left over from a move.",
                why="It decides where the resource runs until it expires.",
                remedies=(removal_remedy(f"remove {location.name}", view.state, location),),
                basis=SEEN,
            )
