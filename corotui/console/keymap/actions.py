"""The actions that keys.toml can bind. For compatibility, never rename an action or change its meaning."""

from corotui.classes import dataclass
from corotui.workflow.state import Step

CLUSTER_LIST = "clusters"
"""The name of the cluster list screen, which is also the name of that screen's table in keys.toml."""
STEPS = tuple(step.value for step in Step if step is not Step.PREREQUISITES)
SCREENS = (*STEPS, CLUSTER_LIST)
"""The names of all screens that have their own keys. All screens after the setup use the table "ring"."""
STEP_KEYS = {
    Step.NODES: "6",
    Step.PREREQUISITES: ":prerequisites",
    Step.SOFTWARE: ":software",
    Step.NETWORK: ":network",
    Step.CONFIGURATION: ":configuration",
    Step.ROLLOUT: ":rollout",
    Step.FENCING: "7",
}
"""The default key of each setup step. A step without a tab has its typed command instead, which matches no key."""


def key_table(step: Step) -> str:
    """Return the screen whose keys a step uses. Existing files set the keys for prerequisites under [software]."""
    return Step.SOFTWARE.value if step is Step.PREREQUISITES else step.value


@dataclass(frozen=True, slots=True)
class BindableAction:
    """An action that keys.toml can bind to a key."""

    name: str
    key: str
    """The action's default keyboard key, as Textual names it."""
    screens: tuple[str, ...] = ()
    """The screens that have their own handler for this action."""
    is_global: bool = False
    """True if the main screen handles the key in every step."""
    is_disruptive: bool = False
    """True if the action leads to a change on the nodes."""
    is_editor_only: bool = False
    """True if the key works only while the editor has the focus."""
    former_key: str = ""
    """The action's default key in earlier releases, by which keys.toml can still identify it."""
    is_named_only: bool = False
    """True if keys.toml can identify the action only by its name. Its default key is newer than some files."""

    @property
    def file_keys(self) -> tuple[str, ...]:
        """The keys by which an entry of keys.toml can identify the action."""
        if self.former_key:
            return (self.former_key,)
        return () if self.is_named_only else (self.key,)

    def exists_on(self, screen: str) -> bool:
        """True if the action is available on the screen."""
        return screen in self.screens or (self.is_global and screen in STEPS)


def _global(name: str, key: str, *screens: str) -> BindableAction:
    return BindableAction(name, key, screens, is_global=True)


def _go_to(screen: str, key: str, former_key: str = "") -> BindableAction:
    return BindableAction(f"go-to-{screen}", key, is_global=True, former_key=former_key, is_named_only=not former_key)


def _local(name: str, key: str, *screens: str) -> BindableAction:
    return BindableAction(name, key, screens)


def _disruptive(name: str, key: str, *screens: str) -> BindableAction:
    return BindableAction(name, key, screens, is_disruptive=True)


def _action(name: str, key: str, *screens: str) -> BindableAction:
    return BindableAction(name, key, screens or ("ring",), is_disruptive=True, is_named_only=True)


def _editor(name: str, key: str, *, is_named_only: bool = False) -> BindableAction:
    return BindableAction(name, key, ("configuration",), is_editor_only=True, is_named_only=is_named_only)


_ALL = (
    _global("help", "question_mark", CLUSTER_LIST),
    _global("commands", "colon", CLUSTER_LIST),
    _global("search", "ctrl+p", CLUSTER_LIST),
    _global("filter", "slash", CLUSTER_LIST),
    _global("redraw", "ctrl+l", CLUSTER_LIST),
    _global("quit", "q", CLUSTER_LIST),
    _global("interrupt", "ctrl+c"),
    _global("back", "escape"),
    _global("previous-step", "left"),
    _global("next-step", "right"),
    _go_to("overview", "1"),
    _go_to("ring", "2", former_key="6"),
    _go_to("doctor", "3"),
    _go_to("incidents", "4"),
    _go_to("review", "5"),
    _go_to("nodes", STEP_KEYS[Step.NODES], former_key="1"),
    _go_to("prerequisites", STEP_KEYS[Step.PREREQUISITES]),
    _go_to("software", STEP_KEYS[Step.SOFTWARE], former_key="2"),
    _go_to("network", STEP_KEYS[Step.NETWORK], former_key="3"),
    _go_to("configuration", STEP_KEYS[Step.CONFIGURATION], former_key="4"),
    _go_to("rollout", STEP_KEYS[Step.ROLLOUT], former_key="5"),
    _go_to("fencing", STEP_KEYS[Step.FENCING]),
    BindableAction("actions", "full_stop", is_global=True, is_named_only=True),
    _global("switch-pane", "tab"),
    _global("next-match", "n"),
    _global("previous-match", "N"),
    _global("copy", "y"),
    _global("doctor", "d", "ring"),
    _global("incidents", "i"),
    _global("undo", "u", "configuration"),
    _global("resize-log", "l"),
    _global("save-log", "ctrl+s"),
    _local("refresh", "r", *SCREENS),
    _disruptive("main-action", "enter", *STEPS),
    _local("fix", "f", "software", "network", "configuration", "ring"),
    BindableAction("show-commands", "v", ("software", "network", "rollout"), is_named_only=True),
    BindableAction("ignore-errors", "I", ("nodes", "software", "network", "rollout"), is_named_only=True),
    _local("open-cluster", "enter", CLUSTER_LIST),
    _local("new-cluster", "n", CLUSTER_LIST),
    _local("adopt-cluster", "a", CLUSTER_LIST),
    _local("practice", "p", CLUSTER_LIST),
    _local("tour", "t", CLUSTER_LIST),
    _local("add-node", "a", "nodes"),
    _local("edit-node", "e", "nodes"),
    _disruptive("remove-node", "x", "nodes"),
    _disruptive("remove-dead-node", "X", "nodes"),
    _local("skip-node", "w", "nodes"),
    _local("choose-method", "space", "software"),
    _local("show-passed-checks", "o", "software"),
    _local("next-release", "c", "software"),
    _local("toggle-pacemaker", "P", "software"),
    _local("build-here", "B", "software"),
    BindableAction("edit-source", "e", ("software",), is_named_only=True),
    _local("toggle-link", "space", "network"),
    _local("add-network", "a", "network"),
    BindableAction("show-name-warnings", "o", ("network",), is_named_only=True),
    _local("probe", "p", "network"),
    _local("edit-config", "e", "configuration"),
    _local("save-config", "ctrl+s", "configuration"),
    _local("diff-config", "D", "configuration"),
    _local("regenerate-config", "W", "configuration"),
    _local("next-finding", "f8", "configuration"),
    BindableAction("external-editor", "ctrl+o", ("configuration",), is_named_only=True),
    _editor("editor-search", "ctrl+f", is_named_only=True),
    _editor("editor-next-match", "f3", is_named_only=True),
    _editor("editor-select-all", "ctrl+a", is_named_only=True),
    _editor("editor-complete", "ctrl+n", is_named_only=True),
    _editor("editor-leave", "escape"),
    _editor("editor-fix", "f7"),
    _editor("editor-undo", "ctrl+z"),
    _editor("editor-redo", "ctrl+y"),
    _editor("editor-quit", "ctrl+q"),
    _disruptive("roll-back", "b", "rollout"),
    _disruptive("undo-rollout", "x", "rollout"),
    _disruptive("forget-rollout", "F", "rollout"),
    _local("pull-config", "g", "rollout"),
    _local("keep-failed", "K", "rollout"),
    _local("choose-authkey", "c", "rollout"),
    _action("add-devices", "a", "fencing"),
    _action("edit-devices", "e", "fencing"),
    _action("remove-devices", "x", "fencing"),
    _local("show-logs", "o", "ring"),
    BindableAction("shell", "exclamation_mark", ("ring",), is_named_only=True),
    _local("time-span", "c", "ring"),
    _local("earlier", "less_than_sign", "ring"),
    _local("later", "greater_than_sign", "ring"),
    BindableAction("write-report", "E", ("ring",), former_key="w"),
    BindableAction("fold", "space", ("ring",), is_named_only=True),
    _action("service-check", "H"),
    _action("trial-without-fencing", "Z", "ring", "fencing"),
    _action("add-member", "a"),
    _action("standby", "S"),
    _action("maintenance", "M"),
    _action("move", "m"),
    _action("clean-up", "C"),
    _action("clear-constraints", "x"),
    _action("reboot", "O"),
    _action("failover-test", "T", "ring", "fencing"),
    _disruptive("restart", "R", "ring"),
    _disruptive("stop", "s", "ring"),
    _disruptive("start", "t", "ring"),
    _disruptive("upgrade", "U", "ring"),
    _disruptive("rotate-authkey", "A", "ring"),
    _disruptive("toggle-qdevice", "v", "ring"),
)
ACTIONS = {action.name: action for action in _ALL}
