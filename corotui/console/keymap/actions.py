"""The actions that keys.toml can bind. Their names are part of the interface."""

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
    """Return the screen whose keys a step uses. Prerequisites shares the table [software]."""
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
    is_editor_only: bool = False
    """True if the key works only while the editor has the focus."""

    def exists_on(self, screen: str) -> bool:
        """True if the action is available on the screen."""
        return screen in self.screens or (self.is_global and screen in STEPS)


def _global(name: str, key: str, *screens: str) -> BindableAction:
    return BindableAction(name, key, screens, is_global=True)


def _local(name: str, key: str, *screens: str) -> BindableAction:
    return BindableAction(name, key, screens)


def _editor(name: str, key: str) -> BindableAction:
    return BindableAction(name, key, ("configuration",), is_editor_only=True)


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
    _global("go-to-overview", "1"),
    _global("go-to-ring", "2"),
    _global("go-to-doctor", "3"),
    _global("go-to-incidents", "4"),
    _global("go-to-review", "5"),
    _global("go-to-nodes", STEP_KEYS[Step.NODES]),
    _global("go-to-prerequisites", STEP_KEYS[Step.PREREQUISITES]),
    _global("go-to-software", STEP_KEYS[Step.SOFTWARE]),
    _global("go-to-network", STEP_KEYS[Step.NETWORK]),
    _global("go-to-configuration", STEP_KEYS[Step.CONFIGURATION]),
    _global("go-to-rollout", STEP_KEYS[Step.ROLLOUT]),
    _global("go-to-fencing", STEP_KEYS[Step.FENCING], "ring"),
    _global("actions", "full_stop"),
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
    _local("main-action", "enter", *STEPS),
    _local("fix", "f", "software", "network", "configuration", "ring"),
    _local("show-commands", "v", "software", "network", "rollout"),
    _local("ignore-errors", "I", "nodes", "software", "network", "rollout"),
    _local("open-cluster", "enter", CLUSTER_LIST),
    _local("new-cluster", "n", CLUSTER_LIST),
    _local("adopt-cluster", "a", CLUSTER_LIST),
    _local("practice", "p", CLUSTER_LIST),
    _local("tour", "t", CLUSTER_LIST),
    _local("add-node", "a", "nodes"),
    _local("edit-node", "e", "nodes"),
    _local("remove-node", "x", "nodes"),
    _local("remove-dead-node", "X", "nodes"),
    _local("skip-node", "w", "nodes"),
    _local("choose-method", "space", "software"),
    _local("show-passed-checks", "o", "software"),
    _local("next-release", "c", "software"),
    _local("toggle-pacemaker", "P", "software"),
    _local("build-here", "B", "software"),
    _local("edit-source", "e", "software"),
    _local("toggle-link", "space", "network"),
    _local("add-network", "a", "network"),
    _local("show-name-warnings", "o", "network"),
    _local("probe", "p", "network"),
    _local("edit-config", "e", "configuration"),
    _local("save-config", "ctrl+s", "configuration"),
    _local("diff-config", "D", "configuration"),
    _local("regenerate-config", "W", "configuration"),
    _local("next-finding", "f8", "configuration"),
    _local("external-editor", "ctrl+o", "configuration"),
    _local("replace-text", "ctrl+r", "configuration"),
    _local("explain-config", "h", "configuration"),
    _editor("editor-continue", "ctrl+g"),
    _editor("editor-indent", "tab"),
    _editor("editor-unindent", "shift+tab"),
    _editor("editor-comment", "ctrl+t"),
    _editor("editor-replace-all", "f4"),
    _editor("editor-explain", "f1"),
    _editor("editor-find-setting", "ctrl+p"),
    _editor("editor-search", "ctrl+f"),
    _editor("editor-next-match", "f3"),
    _editor("editor-select-all", "ctrl+a"),
    _editor("editor-complete", "ctrl+n"),
    _editor("editor-leave", "escape"),
    _editor("editor-fix", "f7"),
    _editor("editor-undo", "ctrl+z"),
    _editor("editor-redo", "ctrl+y"),
    _editor("editor-quit", "ctrl+q"),
    _local("roll-back", "b", "rollout"),
    _local("undo-rollout", "x", "rollout"),
    _local("forget-rollout", "F", "rollout"),
    _local("pull-config", "g", "rollout"),
    _local("keep-failed", "K", "rollout"),
    _local("choose-authkey", "c", "rollout"),
    _local("add-devices", "a", "fencing"),
    _local("edit-devices", "e", "fencing"),
    _local("remove-devices", "x", "fencing"),
    _local("show-logs", "o", "ring"),
    _local("shell", "exclamation_mark", "ring"),
    _local("time-span", "c", "ring"),
    _local("earlier", "less_than_sign", "ring"),
    _local("later", "greater_than_sign", "ring"),
    _local("write-report", "E", "ring"),
    _local("fold", "space", "ring"),
    _local("acknowledge", "z", "ring"),
    _local("service-check", "H", "ring"),
    _local("trial-without-fencing", "Z", "ring", "fencing"),
    _local("add-member", "a", "ring"),
    _local("standby", "S", "ring"),
    _local("maintenance", "M", "ring"),
    _local("move", "m", "ring"),
    _local("clean-up", "C", "ring"),
    _local("clear-constraints", "x", "ring"),
    _local("reboot", "O", "ring"),
    _local("failover-test", "T", "ring", "fencing"),
    _local("restart", "R", "ring"),
    _local("stop", "s", "ring"),
    _local("start", "t", "ring"),
    _local("upgrade", "U", "ring"),
    _local("rotate-authkey", "A", "ring"),
    _local("toggle-qdevice", "v", "ring"),
)
ACTIONS = {action.name: action for action in _ALL}
