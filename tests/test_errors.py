"""Formatting of errors."""

from corotui.errors import CommandError, FileError, NodeUnreachableError, WorkError, leaves


def test_error_message_joins_its_parts_as_sentences() -> None:
    error = NodeUnreachableError("nothing listens on port 22", node="a", stage="connect", next_step="Is sshd up?")
    assert str(error) == "a: nothing listens on port 22. Nothing was changed. Is sshd up?"
    assert str(WorkError("it is full.", changed="")) == "it is full."


def test_command_error_shows_output_on_one_line() -> None:
    error = CommandError(node="a", command="false", returncode=1, output="one\n\n  two\n")
    assert str(error) == "a: `false` exited with status 1: one | two."


def test_file_error_shows_path_line_number_and_setting_name() -> None:
    assert (
        str(FileError("db/cluster.toml", "is not a number", line=7, key="port"))
        == "db/cluster.toml:7: port: is not a number"
    )


def test_nested_exception_groups_are_flattened_in_order() -> None:
    first, second, third = (WorkError(number) for number in "123")
    group = ExceptionGroup("a", [first, ExceptionGroup("b", [second]), third])
    assert list(leaves(group)) == [first, second, third]
