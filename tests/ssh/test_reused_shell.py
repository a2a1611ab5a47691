"""Finding the end of a command's output in the stream of a reused shell."""

import pytest

from corotui.ssh.reused_shell import MarkedOutput

MARKER = b"corotui-0123456789abcdef"


@pytest.mark.parametrize("output", [b"", b"line\n", b"c", b"corotui-0123 and corotui-", MARKER[:-1]])
def test_output_and_exit_code_are_parsed_for_any_chunk_size(output: bytes) -> None:
    stream = output + MARKER + b"124"
    for size in range(1, len(stream) + 1):
        marked = MarkedOutput(MARKER)
        found = b""
        for start in range(0, len(stream), size):
            assert marked.exit_code is None
            found += marked.feed(stream[start : start + size])
        assert (found, marked.exit_code) == (output, 124)


def test_output_that_is_not_a_prefix_of_the_end_marker_is_returned_immediately() -> None:
    assert MarkedOutput(MARKER).feed(b"first\n") == b"first\n"


def test_garbled_exit_code_counts_as_failure() -> None:
    marked = MarkedOutput(MARKER)
    marked.feed(MARKER + b"0x0")
    assert marked.exit_code == 255
