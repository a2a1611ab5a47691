"""An update of the configuration applies only to the version that it was prepared for."""

import pytest

from corotui.errors import CommandError
from corotui.stack.pacemaker.cib_update import PATCH_COMMAND, CibChangedError, make_patch, update_configuration
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import FenceEdit, with_fence_edit
from corotui.stack.pacemaker.offline import local_shell
from tests.support.cibs import Tools, cib, clone, device, edited, element, prefer, primitive
from tests.support.fake_shell import FakeShell, always
from tests.support.pacemaker_tools import for_release


@pytest.mark.root
async def test_patch_removes_all_references_and_fails_after_a_concurrent_change(tools: Tools) -> None:
    devices = clone("both", device("pdu")) + device("bmc")
    order = element("rsc_order", first="both", then="db")
    levels = "".join(
        element("fencing-level", target="node1", index=index, devices=names)
        for index, names in ((1, "bmc"), (2, "pdu,bmc"))
    )
    sections = f'<fencing-topology>{levels}</fencing-topology><tags><tag id="t"><obj_ref id="pdu"/></tag></tags>'
    text = cib(
        primitive("db"), order + prefer("t", "node1") + prefer("bmc", "node2"), devices=devices, sections=sections
    )
    text = for_release(tools.version, text)
    path = tools.folder / "cib.xml"
    line = f"CIB_file={path} {PATCH_COMMAND}"
    before = CibCopy(text.encode())
    patch = make_patch(before, with_fence_edit(before, FenceEdit(removes=("pdu",))), before.config.version)

    path.write_text(edited(text, ".", epoch="2"))
    with pytest.raises(CommandError):
        (await local_shell().run(line, stdin=patch)).expect()
    path.write_text(text)
    (await local_shell().run(line, stdin=patch)).expect()
    config = CibCopy(path.read_bytes()).config
    assert ([item.name for item in config.devices], [level.index for level in config.levels]) == (["bmc"], [1])
    assert ([item.resource for item in config.locations], config.orders) == (["bmc"], ())


@pytest.mark.parametrize("counter", ["admin_epoch", "epoch"])
async def test_update_is_refused_if_the_configuration_has_changed_since_it_was_read(counter: str) -> None:
    text = cib(primitive("db"))
    before = CibCopy(text.encode())
    shell = FakeShell(always(text.replace(f' {counter}="', f' {counter}="9', 1).encode()))
    with pytest.raises(CibChangedError):
        await update_configuration(shell, before, with_fence_edit(before, FenceEdit(removes=("power",))))
    assert PATCH_COMMAND not in [request.command for request in shell.requests]
