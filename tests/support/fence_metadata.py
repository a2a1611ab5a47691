"""The metadata of two imaginary fence agents: one for a BMC, and one for a device with plugs."""

from corotui.stack.power.metadata import AgentMetadata, AgentParameter

_ACTIONS = ("on", "off", "reboot", "status", "monitor")
_COMMON = (
    AgentParameter("action", default="reboot", is_required=True),
    AgentParameter("ipaddr", is_deprecated=True),
    AgentParameter("ipport", type="integer"),
    AgentParameter("password", script="password_script"),
    AgentParameter("password_script"),
    AgentParameter("verbose", type="boolean"),
)
BMC = AgentMetadata(
    "fence_bmc",
    parameters=(
        *_COMMON,
        AgentParameter("ip", obsoletes="ipaddr"),
        AgentParameter("plug"),
        AgentParameter("port_as_ip", type="boolean"),
        AgentParameter("lanplus", type="boolean", default="0"),
        AgentParameter("method", type="select", default="onoff", choices=("onoff", "cycle")),
    ),
    actions=_ACTIONS,
)
PDU = AgentMetadata(
    "fence_pdu",
    parameters=(
        *_COMMON,
        AgentParameter("ip", is_required=True, obsoletes="ipaddr"),
        AgentParameter("plug", is_required=True),
    ),
    actions=_ACTIONS,
)
