"""Nodes that are directories, with a scripted fence agent. The real scripts run on them, and contact no network."""

from dataclasses import replace
from pathlib import Path

from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.power.devices import configured_devices
from corotui.stack.power.matrix import PowerMatrix
from corotui.stack.power.query import query_power
from tests.support import pings
from tests.support.fake_shell import FakeShell, Reply, Request, local_processes

AGENT = "fence_mock"
METADATA = """\
<resource-agent name="fence_mock" shortdesc="A power switch">
<parameters>
<parameter name="ip" required="1" obsoletes="ipaddr"><content type="string"/></parameter>
<parameter name="ipaddr" required="1" deprecated="1"><content type="string"/></parameter>
<parameter name="ipport"><content type="integer" default="623"/></parameter>
<parameter name="plug"><content type="string"/><shortdesc>The
  plug</shortdesc></parameter>
<parameter name="password"><content type="string"/></parameter>
<parameter name="password_script"><content type="string"/></parameter>
<parameter name="method"><content type="select" default="onoff"><option value="onoff"/><option value="cycle"/>
</content></parameter>
<parameter name="verbose"><content type="boolean"/></parameter>
</parameters>
<actions><action name="on" automatic="0"/><action name="status"/><action name="list"/></actions>
</resource-agent>
"""
_PROGRAM = """\
#!/bin/sh
input=$(cat)
value() {{ printf '%s\\n' "$input" | sed -n "s/^$1=//p" | tail -n 1; }}
action=$(value action)
[ "$action" != metadata ] || exec cat {root}/metadata
printf '%s\\n\\n' "$input" >>{root}/calls
{behavior}
"""


class MockNodes:
    """Three nodes. Their network tools are stubs that report a responding host."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.names = {name: name for name in ("node1", "node2", "node3")}
        self.commands: list[str] = []
        for node in self.names:
            (root / node).mkdir()
            self.install(node)
            self.stub(node, "getent", "exit 0")
            self.stub(node, "ping", f"echo '{pings.ANSWERED.format('bmc')}'")
            self.stub(node, "python3", "echo ECONNREFUSED")
            self.stub(node, "unshare", 'shift 5; exec "$@"')

    def stub(self, node: str, program: str, body: str) -> None:
        """Replace a program on a node."""
        path = self.root / node / program
        path.write_text(body if body.startswith("#!") else f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)

    def install(self, node: str, behavior: str = "", metadata: str = METADATA) -> None:
        """Install the agent. `behavior` is sh, and can use `$action` and `$(value NAME)`."""
        (self.root / node / "metadata").write_text(metadata)
        self.stub(node, AGENT, _PROGRAM.format(root=self.root / node, behavior=behavior))

    def install_everywhere(self, behavior: str = "", metadata: str = METADATA) -> None:
        """Install the agent on all nodes."""
        for node in self.names:
            self.install(node, behavior, metadata)

    def calls(self, node: str) -> list[dict[str, str]]:
        """Return the input of each call on a node, except those for the metadata."""
        path = self.root / node / "calls"
        blocks = path.read_text().strip().split("\n\n") if path.exists() else []
        return [dict(line.split("=", 1) for line in block.splitlines()) for block in blocks]

    def shell(self, node: str) -> FakeShell:
        """Return a shell for which the node's directory holds the agents and the files of cibsecret."""
        directory = self.root / node
        run = local_processes(environ={"PATH": f"{directory}:/usr/bin:/bin"})

        async def handle(request: Request) -> Reply:
            self.commands.append(request.command)
            script = (request.stdin or b"").replace(b"/usr/sbin", bytes(directory))
            return await run(replace(request, stdin=script.replace(b"/var/lib/pacemaker/lrm", bytes(directory))))

        return FakeShell(handle, node=node)

    @property
    def shells(self) -> Shells:
        """The shells of all nodes."""
        return Shells({node: self.shell(node) for node in self.names})

    async def matrix(self, xml: str, shells: Shells | None = None) -> PowerMatrix:
        """Return the power matrix for a CIB."""
        cib = parse_cib(xml)
        assert cib is not None
        return await query_power(shells or self.shells, self.names, configured_devices(cib), cib=cib.config)
