"""What keeps corosync from being installed as chosen, and the sentences that announce a build. No I/O."""

from collections.abc import Collection, Iterator
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_list
from corotui.errors import RefusedError, UsageError
from corotui.setup.prerequisites.build_node import choose_build_node
from corotui.setup.prerequisites.distributions import is_too_old
from corotui.setup.prerequisites.packages import install_service
from corotui.setup.source.build_plan import BuildPlan
from corotui.setup.source.build_user import USER
from corotui.setup.source.releases import chosen_version, releases_to_build, version_key, version_to_build
from corotui.setup.source.replacement import is_in_use
from corotui.workflow.state import WorkflowState


class InstallChoice(Enum):
    """The decision that removes an obstacle."""

    USE_PACKAGE = auto()
    USE_SOURCE = auto()
    CHOOSE_RELEASE = auto()
    ENTER_ARCHIVE = auto()
    CONFIRM_CHECKSUM = auto()


@dataclass(frozen=True, slots=True)
class InstallObstacle:
    """Why the installation settings cannot work on these nodes."""

    what: str
    choice: InstallChoice


def install_obstacle(state: WorkflowState) -> InstallObstacle | None:
    """Return what the operator has to decide before corosync can be installed, or None."""
    method = state.cluster.install.method
    if method is InstallMethod.SOURCE:
        return _build_obstacle(state) if state.nodes_to_install else None
    missing = state.nodes_without_corosync
    if unpackaged := [name for name in missing if not install_service(state.facts[name])]:
        what = f"corotui knows no corosync package for the system of {format_list(unpackaged)}."
        return InstallObstacle(what, InstallChoice.USE_SOURCE)
    if missing and method is InstallMethod.PRESENT:
        what = f'corosync is missing on {format_list(missing)}, and the method "present" installs nothing.'
        return InstallObstacle(what, InstallChoice.USE_PACKAGE)
    is_unusable = any(finding.code in ("corosync-series-differ", "corosync-too-old") for finding in state.findings)
    if is_unusable and not any(map(is_in_use, state.facts.values())):
        return InstallObstacle("All nodes need the same supported release of corosync.", InstallChoice.USE_SOURCE)
    return None


def _build_obstacle(state: WorkflowState) -> InstallObstacle | None:
    install = state.cluster.install
    builder = build_node(state)
    if is_too_old(state.facts[builder].os):
        return InstallObstacle(f"The system of {builder} is too old for a build.", InstallChoice.USE_PACKAGE)
    if conflict := pacemaker_conflict(state):
        return InstallObstacle(conflict, InstallChoice.CHOOSE_RELEASE)
    try:
        releases_to_build(install)
    except RefusedError as error:
        return InstallObstacle(error.what, InstallChoice.CONFIRM_CHECKSUM)
    except UsageError as error:
        return InstallObstacle(error.what, InstallChoice.ENTER_ARCHIVE)
    return None


def pacemaker_conflict(state: WorkflowState) -> str:
    """Return why the build cannot be installed beside Pacemaker, or "". apt would remove one of the two."""
    version = version_to_build(state.cluster.install)
    if state.has_pacemaker and version_key(version) < (2,):
        return f"The distribution's Pacemaker does not work with corosync {version}."
    return ""


def build_node(state: WorkflowState) -> str:
    """Return the node that builds the packages. It is one of the nodes that get them."""
    facts = {name: state.facts[name] for name in state.nodes_to_install}
    return choose_build_node(facts or state.facts, state.cluster.install)


def why_not_built(state: WorkflowState) -> str:
    """Return why nodes keep another release than the one to build, or "" if none does."""
    install = state.cluster.install
    if install.method is not InstallMethod.SOURCE or state.nodes_to_install:
        return ""
    version = version_to_build(install)
    if all(facts.corosync.version == version for facts in state.facts.values()):
        return ""
    if not chosen_version(install):
        return "The installed corosync will be kept, because no release is chosen."
    running = [name for name, facts in state.facts.items() if is_in_use(facts)]
    if not running:
        return (
            f"corosync {version} will not be installed, because the stopped cluster has a newer release. "
            "To downgrade it, run `corotui build --install`."
        )
    return (
        f"corosync {version} will not be installed, because a cluster is running on {format_list(running)}. "
        "To change its release, run `corotui build` and then `corotui upgrade`."
    )


def describe_build(plan: BuildPlan, builders: Collection[str]) -> Iterator[str]:
    """Yield what each build node will build and get. The packages of nodes that are not in `builders` exist."""
    for target in plan.platforms:
        node = target.build_node
        labels = format_list([release.label for release in target.releases])
        if node not in builders:
            yield f"Use the packages of {labels} from an earlier build."
            continue
        yield f"Build {labels} on {node}, as the user {USER}. Add that user to {node} if it is missing."
        if target.missing_dependencies:
            yield f"Install these build tools and libraries on {node}: {', '.join(target.missing_dependencies)}."
    if builders:
        yield "The user and the build tools will stay after the build."
