"""Passwords are recognized by the text around them and by their values in the CIB."""

from urllib.parse import quote
from xml.sax.saxutils import quoteattr

import pytest

from corotui.cluster.phrasing import excerpt, last_part
from corotui.cluster.redaction import REDACTED, redact
from corotui.cluster.text import one_line
from corotui.errors import CommandError
from corotui.ssh.shell import CommandResult
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.views.layout import StyledLine
from tests.support.secrets.spellings import NEAR_MISSES, ORDINARY, SPELLINGS

PASSWORD = "Zq7xWv9k"


def read_cib(value: str, name: str = "password") -> None:
    parse_cib(
        '<cib><configuration><nodes><node id="1" uname="dbhost01.example.org"/></nodes><resources>'
        f'<primitive id="webshop"><nvpair id="a" value={quoteattr(value)} name="{name}"/></primitive>'
        "</resources></configuration></cib>"
    )


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_password_is_redacted_once(spelling: str) -> None:
    for frame in ("{}", "stop failed ({})", "before\n{}\nafter"):
        shown = redact(frame.format(spelling.replace("§", PASSWORD)))
        assert PASSWORD[:3] not in shown
        assert PASSWORD[-3:] not in shown
        assert redact(shown) == shown


@pytest.mark.parametrize("password", ["password", "admin", "secret", "1234", "-Ab3", "$ecret"])
@pytest.mark.parametrize("line", ["ipmitool -P § chassis status", "tool --password § -o status", "password: § (admin)"])
def test_weak_password_is_redacted(line: str, password: str) -> None:
    assert redact(line.replace("§", password)) == line.replace("§", REDACTED)


@pytest.mark.parametrize("line", ORDINARY)
def test_ordinary_line_is_unchanged(line: str) -> None:
    assert redact(line) == line


@pytest.mark.parametrize(
    "line",
    [
        "Error occurred (ipmitool -p 623 -P §)",
        "sshpass -p § ssh -p 22 bmc",
        'curl -u "admin:§" bmc',
        '<nvpair value="§" name="passwd"/> <nvpair name="ip" value="10.0.0.1"/>',
        "postgresql://repl:§@db1/postgres",
    ],
)
def test_only_the_password_is_removed(line: str) -> None:
    assert redact(line.replace("§", PASSWORD)) == line.replace("§", REDACTED)


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_no_cut_exposes_a_password(spelling: str) -> None:
    line = spelling.replace("§", PASSWORD)
    for limit in range(2, len(line), 2):
        assert PASSWORD[:2] not in excerpt(line, limit) + one_line(line, limit=limit)
        assert PASSWORD[-2:] not in last_part(line, limit)
    assert PASSWORD[:2] not in "".join(part.plain for part in StyledLine().wrap(line, 12))


def test_error_with_the_end_of_long_output_has_no_password() -> None:
    output = f"ipmitool {'-v ' * 200}-P {PASSWORD} failed"
    with pytest.raises(CommandError) as raised:
        CommandResult("db1", "fence", 1, b"", output.encode(), seconds=0.1).expect()
    assert PASSWORD not in str(raised.value)


@pytest.mark.parametrize("password", [PASSWORD, "swordfish", "a&b 'c\"<d/9", "pacemaker123", "40817265", "pässwört"])
def test_password_in_the_cib_is_removed_without_context(password: str) -> None:
    line = f"login admin/{password} refused"
    assert password in StyledLine(line).plain
    read_cib(password)
    assert StyledLine(line).plain == f"login admin/{REDACTED} refused"
    assert redact(f"GET /{quote(password, safe='')} and -z{password}") == f"GET /{REDACTED} and -z{REDACTED}"


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("conninfo", "user=repl password=§"),
        ("conninfo", "postgresql://repl:§@db1"),
        ("options", "username=svc,password=§,vers=3"),
        ("dsn", "UID=sa;PWD=§;Initial Catalog=shop"),
        ("device", "//svc:§@files/share"),
        ("connect", "scott/§@orcl"),
        ("target", "svc:§@files"),
        ("credentials", "svc:§"),
        ("erlang_cookie", "§"),
        ("password_of_replica", "§"),
    ],
)
def test_password_inside_a_parameter_is_removed_without_context(name: str, value: str) -> None:
    read_cib(value.replace("§", PASSWORD), name)
    assert redact(f"repl sent {PASSWORD} twice") == f"repl sent {REDACTED} twice"


@pytest.mark.parametrize(
    ("name", "value"),
    [("credentials", "/srv/qx.cred"), ("secret_name", "qx-vault"), ("image", "library/qxserver@sha256:0a")],
)
def test_parameter_that_only_refers_to_a_secret_is_kept(name: str, value: str) -> None:
    read_cib(value, name)
    assert redact(f"cannot find {value}") == f"cannot find {value}"


def test_each_of_many_passwords_is_removed() -> None:
    passwords = [f"{number}{PASSWORD}" for number in range(50)]
    for password in passwords:
        read_cib(password)
    assert {redact(f"sent {password}") for password in passwords} == {f"sent {REDACTED}"}


def test_truncated_and_earlier_passwords_of_the_cib_are_removed() -> None:
    read_cib(PASSWORD * 2)
    read_cib("pacemaker123")
    for ending in ("", "…", "... more", ")"):
        assert redact(f"sent {PASSWORD}Zq{ending}") == f"sent {REDACTED}{ending}"
    assert redact("Starting pacemaker") == "Starting pacemaker"


@pytest.mark.parametrize("password", ["a", "admin", "dbhost01", "webshop", "cluster", "Stopped", "password", "lrm://"])
def test_password_that_is_ordinary_text_is_removed_only_in_context(password: str) -> None:
    read_cib(password)
    assert redact(f"found {password} here") == f"found {password} here"
    assert redact(f"passwd={password}") == f"passwd={REDACTED}"


@pytest.mark.parametrize(("password", "text"), [("123456", "at 12:00:01.123456"), ("welcome", "an unwelcome guest")])
def test_word_or_number_from_the_cib_is_not_removed_from_a_longer_one(password: str, text: str) -> None:
    read_cib(password)
    assert redact(text) == text


@pytest.mark.slow
@pytest.mark.timeout(120)
@pytest.mark.parametrize("unit", NEAR_MISSES)
def test_password_after_a_megabyte_of_near_misses_is_redacted(unit: str) -> None:
    """This takes about a second, but many minutes with a pattern that searches the rest of the text at each miss."""
    read_cib(PASSWORD)
    text = unit * (1_000_000 // len(unit))
    assert "Other7secret" not in redact(f"{text}\n\npassword=Other7secret")
