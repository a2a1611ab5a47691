"""Derives a digest of the settings that decide the outcome of a failure. Pure.

The digest is stored with each failover test. It leaves out what the cluster changes in normal operation, and all
secrets, because a weak password can be guessed from its hash. A new method makes all past tests look outdated.
"""

import hashlib
import json
from collections.abc import Iterator, Mapping
from xml.etree import ElementTree as ET

from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.redaction import redact, redact_option
from corotui.patterns import regex
from corotui.resets.model import Stack, StackQuery
from corotui.stack.pacemaker.agents import is_agent_state
from corotui.stack.pacemaker.cib_xml import CibCopy, attributes_in_rules

_LENGTH = 16
_MAX_DEPTH = 32
_IRRELEVANT_SETTINGS = regex(r"totem\.(config_version|key)|logging\..*")
_OPTIONS = regex(
    r"(stonith|fencing|fence|node-health|default|stop|shutdown)-[a-z-]+|[a-z-]+-(fencing|delay|limit|timeout)"
    r"|no-quorum-policy|symmetric-cluster|placement-strategy|start-failure-is-fatal|enable-startup-probes"
    r"|dc-deadtime|have-watchdog|cluster-recheck-interval"
)
"""Pacemaker's own options. Agents keep their state in other cluster properties."""
_SECTIONS = ("resources", "constraints", "fencing-topology", "rsc_defaults", "op_defaults", "tags")
_NAMED = frozenset({"primitive", "template", "group", "clone", "master", "bundle", "tag", "resource_ref", "obj_ref"})
"""The elements whose ID has a meaning. Tools generate the other IDs."""
_ORDERED = frozenset({"group", "resource_set", "rsc_order", "rsc_colocation"})
_CONTAINERS = frozenset(
    {*_SECTIONS, "cluster_property_set", "instance_attributes", "meta_attributes", "utilization", "operations"}
)
_DEFAULTS = frozenset({("target-role", "started"), ("is-managed", "true"), ("maintenance", "false")})
"""What is left after a resource was stopped or unmanaged for a while."""
_DRBD_CONSTRAINT = "drbd-fence-by-handler"
"""The ID prefix of the constraint that DRBD's crm-fence-peer.sh keeps until a peer is up to date again."""


def configuration_digest(settings: Mapping[str, str], cib: CibCopy | None, stack: Stack, node_count: int) -> str:
    """Return the digest of corosync's settings, the CIB and SBD's settings, or "" if one of them is unknown."""
    if not _is_complete(cib, stack, node_count):
        return ""
    corosync = {key: redact_option(key, settings[key]) for key in settings if not _IRRELEVANT_SETTINGS.fullmatch(key)}
    sbd = {
        node: [sbd.disks, sbd.watchdog_timeout, sbd.msgwait, sbd.start_delay, dict(sbd.settings)]
        for node, sbd in stack.sbd.items()
    }
    pacemaker = [] if cib is None else sorted(filter(None, _cib_parts(cib)))
    text = json.dumps([corosync, pacemaker, sbd], sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:_LENGTH]


def _is_complete(cib: CibCopy | None, stack: Stack, node_count: int) -> bool:
    failed = {query for node in stack.nodes.values() for query in node.unreadable}
    if not stack.nodes or failed & {StackQuery.SBD, StackQuery.SCRIPT}:
        return False
    if stack.sbd and len(stack.nodes) < node_count:
        return False
    runs_pacemaker = any(node.runs_pacemaker for node in stack.nodes.values())
    return cib is not None or not (runs_pacemaker or stack.cib is not None or StackQuery.CIB in failed)


def _cib_parts(cib: CibCopy) -> Iterator[str]:
    for pair in cib.root.iterfind("configuration/crm_config/cluster_property_set/nvpair"):
        if _OPTIONS.fullmatch(pair.get("name", "")):
            yield _canonical(pair)
    for section in _SECTIONS:
        yield from map(_canonical, cib.root.iterfind(f"configuration/{section}"))
    in_rules = attributes_in_rules(cib.root)
    for node in cib.root.iterfind("configuration/nodes/node"):
        pairs = node.findall("utilization/nvpair")
        for pair in node.iterfind("instance_attributes/nvpair"):
            name = pair.get("name", "")
            if name in in_rules and not _is_state(name, cib):
                pairs.append(pair)
        yield from (f"{node.get('uname')} {_canonical(pair)}" for pair in pairs)


def _is_state(attribute: str, cib: CibCopy) -> bool:
    if attribute in ("standby", "maintenance") or attribute.startswith(("hana_", "lpa_")):
        return True
    return is_agent_state(attribute, cib.config.agents)


def _canonical(element: ET.Element, depth: int = 0) -> str:
    """Return an element without secrets, generated IDs and meaningless order, or "" if it has no effect."""
    attributes = dict(element.attrib)
    name = attributes.get("name", "")
    if (name, attributes.get("value", "").lower()) in _DEFAULTS or depth > _MAX_DEPTH:
        return ""
    if attributes.get("id", "").startswith(_DRBD_CONSTRAINT):
        return ""
    attributes.pop("description", None)
    if element.tag not in _NAMED:
        attributes.pop("id", None)
    if "value" in attributes:
        attributes["value"] = "" if is_secret_name(name) else redact(attributes["value"])
    children = [text for child in element if (text := _canonical(child, depth + 1))]
    if element.tag in _CONTAINERS and not children and "id-ref" not in attributes:
        return ""
    if element.tag not in _ORDERED:
        children.sort()
    return f"({element.tag} {json.dumps(attributes, sort_keys=True)}{''.join(children)})"
