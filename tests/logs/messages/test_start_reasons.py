"""Selection of the log lines that explain why corosync failed."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.logs.messages.start_reasons import causal_lines, is_reload_applied

VERSION = "[TOTEM ] Received config version (118) is different than my config version (50)! Exiting"
UNLOADED = "[SERV  ] Service engine unloaded: corosync vote quorum service v1.0"
NO_RING = (
    "[TOTEM ] Totem is unable to form a cluster because of an operating system or network fault (reason: totem is "
    "continuously in gather state)."
)
EXITED = "corosync.service: Control process exited, code=exited, status=1/FAILURE"
HEALTHY = (
    "[WD    ] Watchdog not enabled by configuration",
    "[WD    ] resource load_15min missing a recovery key.",
    "[WD    ] resource memory_used missing a recovery key.",
    "[WD    ] no resources configured.",
    "[TOTEM ] Configuring link 0",
    "[TOTEM ] Configured link number 0: local addr: 10.77.0.1, port=5405",
)


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ((VERSION, *[UNLOADED] * 12, "corosync.service: Failed with result 'exit-code'."), (VERSION,)),
        (("[KNET  ] link: host: 2 link: 0 is down", NO_RING, NO_RING, "[MAIN  ] members[1]: 1"), (NO_RING,)),
        (("Starting corosync.service - x...", EXITED, "Failed to start corosync.service - x."), (EXITED,)),
        (("[MAIN  ] Unable to allocate the buffers", EXITED, UNLOADED), ("[MAIN  ] Unable to allocate the buffers",)),
        (("[MAIN  ] from the daemon", UNLOADED), ("[MAIN  ] from the daemon",)),
        ((UNLOADED, "Stopped corosync.service - x."), ()),
        (HEALTHY, ()),
    ],
    ids=["version", "ring", "unit", "unknown", "nothing", "routine", "healthy-start"],
)
def test_most_specific_log_lines_are_selected_as_the_cause_of_a_start_failure(
    lines: tuple[str, ...], expected: tuple[str, ...]
) -> None:
    assert causal_lines(lines) == expected


RELOAD = "[CFG   ] Config reload requested by node 1"
NO_CRYPTO = "[TOTEM ] knet_handle_crypto_set_config (index 2) failed: -2"


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ((RELOAD, "[TOTEM ] Configuring link 0"), True),
        ((RELOAD, NO_CRYPTO), False),
        ((RELOAD, "[TOTEM ] knet_handle_compress failed: No such file or directory (2)"), False),
        ((RELOAD, "[VOTEQ ] configuration error: quorum.device is not compatible with last_man_standing"), False),
        ((RELOAD, NO_CRYPTO, RELOAD, "[TOTEM ] Configuring link 0"), True),
        ((RELOAD, "[TOTEM ] knet_handle_crypto_set_config to clear index 1 failed: Device or resource busy"), True),
        ((NO_CRYPTO,), True),
    ],
    ids=["applied", "crypto", "compression", "quorum", "earlier", "old-crypto-stays", "no-reload"],
)
def test_rejected_reload_setting_is_detected_from_log(lines: tuple[str, ...], expected: bool) -> None:
    assert is_reload_applied(lines) is expected


LINES = st.lists(st.one_of(st.sampled_from((VERSION, UNLOADED, NO_RING, EXITED)), st.text(max_size=40)), max_size=30)


@given(LINES)
def test_log_lines_selected_as_the_cause_of_a_failure_are_unchanged_unique_and_in_order(lines: list[str]) -> None:
    chosen = causal_lines(lines)
    assert len(chosen) == len(set(chosen)) <= 3
    assert set(chosen) <= set(lines) - {UNLOADED}
    last = [len(lines) - lines[::-1].index(line) for line in chosen]
    assert last == sorted(last)
    if VERSION in lines:
        assert all(line in (VERSION, NO_RING) or "config version" in line for line in chosen)
