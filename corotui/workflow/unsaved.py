"""Opens a cluster through one of its nodes, without a cluster directory, and saves it as a directory later."""

from collections.abc import Sequence
from pathlib import Path

from corotui.cluster.model import Cluster, Node
from corotui.directory.unsaved import UnsavedDirectory
from corotui.errors import AuthenticationError, CorotuiError
from corotui.ssh.prompts import Prompter, Secret, SharedPassword, UnknownKey
from corotui.ssh.reachability import default_target, has_identity, is_own_login
from corotui.workflow.discovery import DiscoveredCluster, discover
from corotui.workflow.new_directory import new_directory_path, write_directory
from corotui.workflow.state import Step
from corotui.workflow.workflow import Workflow


class PeerPrompter:
    """A Prompter that declines the prompts for peers which are unlikely to lead to a login, so that none waits."""

    def __init__(self, prompter: Prompter) -> None:
        self.prompter = prompter
        """The prompter that shows the remaining prompts."""
        self.prompts_for_host_keys = True
        self.prompts_for_passwords = True
        self.has_prompted_for_password = False

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        """Raises AuthenticationError if no login could follow, because accepting the key would not help."""
        if not self.prompts_for_host_keys:
            raise AuthenticationError(
                "the current user has no SSH key to log in with",
                node=node,
                stage="authenticate",
                next_step="Run corotui on that node, or name a user who can log in: USER@localhost, with --key FILE "
                "or a password.",
            )
        return await self.prompter.host_key(node, host, port, key_type, fingerprint)

    async def all_host_keys(self, keys: Sequence[UnknownKey]) -> bool | None:
        return await self.prompter.all_host_keys(keys) if self.prompts_for_host_keys else None

    async def confirm(self, question: str, explanation: str) -> bool:
        return await self.prompter.confirm(question, explanation)

    async def password(self, node: str, prompt: str) -> Secret | None:
        if not self.prompts_for_passwords:
            return None
        self.has_prompted_for_password = True
        return await self.prompter.password(node, prompt)

    async def shared_password(self, node: str, prompt: str, others: Sequence[str]) -> SharedPassword | None:
        if not self.prompts_for_passwords:
            return None
        self.has_prompted_for_password = True
        return await self.prompter.shared_password(node, prompt, others)

    async def passphrase(self, path: str) -> Secret | None:
        return await self.prompter.passphrase(path)

    async def sudo_password(
        self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
    ) -> SharedPassword | None:
        return await self.prompter.sudo_password(node, user, others, is_retry=is_retry)


class UnsavedWorkflow(Workflow):
    """The workflow of a cluster that has no directory yet. Call `discover` before any other operation."""

    directory: UnsavedDirectory

    def __init__(self, seed: Node, *, prompter: Prompter) -> None:
        """`seed` is the node that the operator named. Raises UsageError if it is invalid."""
        self.seed = seed
        self.prompts = PeerPrompter(prompter)
        super().__init__(UnsavedDirectory(Cluster("cluster", (seed,))), prompter=self.prompts)
        self.load(evaluate=False)

    async def discover(self, *, accepts_new_host_keys: bool = False) -> None:
        """Read the cluster from the seed, and load it. Raises the errors of `discovery.discover`.

        Afterwards a peer may prompt for a password only if the seed did, or if the operator named another user on a
        node. Without a password or a key, no login is possible, so a peer does not prompt for its host key either.
        """
        seed = self.seed
        found = await discover(await self.shells.connections(), seed, fallback_name="cluster")
        self.directory.use_cluster(found.cluster)
        self.directory.use_conf(found.conf)
        self.load(evaluate=False)
        peers = tuple(node.name for node in found.cluster.nodes if not node.local)
        self.update(step=Step.RING, ssh_optional=peers if seed.local else ())
        prompts = self.prompts
        names_other_user = seed.local and not is_own_login(seed.ssh.user)
        prompts.prompts_for_passwords = prompts.has_prompted_for_password or names_other_user
        if seed.local and not prompts.prompts_for_passwords and not accepts_new_host_keys:
            prompts.prompts_for_host_keys = await _has_key_for_peers(seed)

    def save(self, target: Path) -> None:
        """Create the cluster directory `target`, and continue with it. Raises RefusedError if `target` is not empty."""
        conf = self.directory.read_conf()
        assert conf is not None
        saved = write_directory(new_directory_path(target), DiscoveredCluster(self.directory.read_cluster(), conf))
        self.saved.close()
        self.directory.move_to(saved.path)
        self.saved.save_step(self.state.step)
        self.saved.save_facts(self.state.facts)
        self.update(directory=str(saved.path), ssh_optional=())
        self.prompts.prompts_for_host_keys = True
        self.prompts.prompts_for_passwords = True
        self.shells.forget_failures()
        self.local.refresh()


async def _has_key_for_peers(seed: Node) -> bool:
    try:
        return has_identity(await default_target(seed.ssh))
    except CorotuiError:
        return False
