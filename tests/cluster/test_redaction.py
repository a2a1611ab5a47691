"""Secrets are redacted in any context and encoding, and other text is left unchanged."""

import base64
import difflib
import json
import secrets
import string
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.phrasing import excerpt
from corotui.cluster.redaction import REDACTED, redact, redact_json, redact_option
from corotui.cluster.text import outgoing_json, outgoing_line, outgoing_text
from tests.support.hostile_text import hostile_text
from tests.support.secrets.forms import Needles, Secret

SECRET = "5ecret-W0rd"

blanks = st.text(" \t", max_size=4)
values = st.text(st.characters(blacklist_characters="\n", codec="utf-8"), max_size=12).map(lambda rest: SECRET + rest)
names = st.sampled_from(["key", "Key", "KEY", "totem.key"])
key_lines = st.builds("{}{}{}:{}{}".format, blanks, names, blanks, blanks, values)
other_lines = st.sampled_from(
    [
        "totem {",
        "}",
        "",
        "version: 2",
        "    keyfile: /etc/corosync/authkey",
        "token: 3000",
        "# a comment",
        "\tcluster_name: db",
    ]
)


@given(st.lists(other_lines), key_lines, st.lists(other_lines))
def test_inline_authkey_is_redacted_and_other_lines_are_unchanged(
    before: list[str], line: str, after: list[str]
) -> None:
    shown = redact("\n".join([*before, line, *after])).split("\n")
    assert SECRET not in "\n".join(shown)
    assert shown[: len(before)] == before
    assert shown[len(before) + 1 :] == after


@given(key_lines)
def test_inline_authkey_is_redacted_in_comments_and_diffs(line: str) -> None:
    for prefix in ("#", "# ", "+", "-", "+    ", " - "):
        assert SECRET not in redact(f"{prefix}{line}")
    diff = "\n".join(difflib.unified_diff(["totem {", "}"], ["totem {", line, "}"], lineterm=""))
    assert SECRET not in redact(diff)


@pytest.mark.parametrize("name", ["key", "totem.key"])
def test_inline_authkey_is_redacted_after_the_conf_is_joined_into_one_line(name: str) -> None:
    text = f"totem {{\n    version: 2\n    {name}: {SECRET}\n    token: 3000\n}}\n"
    assert SECRET not in redact(excerpt(f"corosync says: {text}", 300))


@pytest.mark.parametrize(
    "text",
    [
        f"totem.key (str) = {SECRET}",
        f"totem.join (u32) = 50 totem.key (str) = {SECRET} totem.link_mode (str) = passive",
        f"totem.key: {SECRET}, elsewhere {SECRET}2",
        f"node1 - totem.key: {SECRET}",
        f"-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNz\n{SECRET}\n-----END OPENSSH PRIVATE KEY-----",
        f"-----BEGIN RSA PRIVATE KEY-----\n{SECRET}",
        f"PVEAPIToken=root@pam!corotui={SECRET}-4cde-8f01",
        "PVEAuthCookie=PVE:root@pam:4EEC61E2::5ecret+W0rd/" + "A" * 60 + "==",
        f"CSRFPreventionToken: 4EEC61E2:{SECRET}",
        '{"known_hosts": {"node1": {"token": "5ecret00-89ab-4cde-8f01-23456789abcd"}}}'.replace("5ecret00", "5ec0e700"),
        f"password={SECRET} rest",
        f'PASSWORD="{SECRET}"',
        f'{{"password": "{SECRET}"}}',
        f"E: Failed getting release file https://user:{SECRET}@mirror.example/debian/dists/bookworm/Release",
        f"deb HTTP://{SECRET}@mirror.example bookworm main",
        f'{{"proxy": "socks5://user:a@{SECRET}@[::1]:1080"}}',
        base64.b64encode(f"{SECRET * 6}9zZ".encode()).decode(),
    ],
)
def test_private_keys_tokens_and_passwords_are_redacted(text: str) -> None:
    shown = redact(text)
    for secret in (SECRET, "5ec0e700", "5ecret+W0rd", base64.b64encode(SECRET.encode()).decode().rstrip("=")[:-1]):
        assert secret not in shown
    assert "left out" in shown


@pytest.mark.parametrize(
    "text",
    [
        "keyfile: /etc/corosync/authkey",
        "totem.token: 3000 becomes 5000",
        "totem.key is not set",
        "node2 has another authkey than node1.",
        "its host key: SHA256:1hCwNQV9mXDvGZL5sRP3hHcu2zFQk2Q0eZqzT1pLbCE",
        "cluster.toml:3: ssh.key: is not a path",
        "sudo password of root: ",
        "key:",
        "https://mirror.example/debian?mail=user@example.org",
        "http://mirror.example:3142, or ask admin@example.org",
        "ssh://root@node1:22",
        '{"url":"https://mirror.example","mail":"admin@example.org"}',
        "x" * 200,
        "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",
        "-----BEGIN PUBLIC KEY-----\nMIIB\n-----END PUBLIC KEY-----",
    ],
)
def test_text_without_secrets_is_unchanged(text: str) -> None:
    assert redact(text) == text


@given(st.one_of(hostile_text, st.lists(st.one_of(key_lines, other_lines, hostile_text)).map("\n".join)))
def test_redaction_is_idempotent(text: str) -> None:
    assert redact(redact(text)) == redact(text)
    assert outgoing_text(outgoing_text(text)) == outgoing_text(text)


LETTERS = string.ascii_letters + string.digits + "+/_-"


@given(st.text(LETTERS, min_size=125, max_size=300), st.sampled_from(["There is no section {}.", "{} {{", "x: '{}'"]))
def test_long_authkey_is_redacted_at_any_position_in_the_text(rest: str, sentence: str) -> None:
    key = f"aB1{rest}"
    assert redact(sentence.format(key)) == sentence.format(REDACTED)


@pytest.mark.parametrize("length", [60, 100, 200])
def test_authkey_is_redacted_in_a_truncated_line(length: int) -> None:
    key = base64.urlsafe_b64encode(bytes(range(150))).decode()
    for text in (f"key {key}", f"    {key} {{" if length >= 100 else f"key {key}"):
        assert key[:30] not in redact(f"{text[:length]}... is neither an option nor a section.")


@pytest.mark.parametrize("text", ["0123456789abcdef" * 8, "/usr/lib/corosync" * 12, "-" * 200, "aB1" * 31])
def test_long_words_that_are_not_secrets_are_not_redacted(text: str) -> None:
    assert redact(f"it is {text} here") == f"it is {text} here"


@pytest.mark.parametrize(
    "text",
    [
        "KEY : a",
        "totem.key (str) = a",
        "totem { version: 2 key: a",
        "key 0123456789abcdef0123456789abcdef",
        "PVEAPIToken=root@pam!a=12345678-9abc",
        "PVE:root@pam:0123ABCD::abc/=",
        "CSRFPreventionToken: 0123ABCD:abc",
        '"token": "01234567-0123456789abcdef01234"',
        "Passwd=a",
        "'passphrase' : 'a b'",
        "ftp://a:b@c",
        "http://a@b",
    ],
)
def test_secrets_in_short_texts_are_redacted(text: str) -> None:
    assert len(text) < 64
    assert REDACTED in redact(text)


def test_option_name_determines_whether_its_value_is_redacted() -> None:
    assert redact_option("totem.key", SECRET) == REDACTED
    assert redact_option("totem.token", "3000") == "3000"


@given(st.lists(other_lines), key_lines)
def test_nested_json_is_redacted(lines: list[str], line: str) -> None:
    conf = "\n".join([*lines, line])
    value = {"a": [{"conf": conf}, (conf, 1, None, True, 1.5)], "totem.key": SECRET, conf: "", "key": "copy"}
    shown = outgoing_json(value)
    assert SECRET not in shown
    assert json.loads(shown)["key"] == "copy"
    assert json.loads(shown)["a"][1][1:] == [1, None, True, 1.5]


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers(), lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner)
    )
)
def test_json_without_string_values_is_unchanged(value: object) -> None:
    assert redact_json(value) == value


def test_outgoing_line_is_redacted_before_it_is_escaped() -> None:
    assert outgoing_line(f"  key: {SECRET}\x1b[2J") == f"  key: {REDACTED}"


KEY_ENCODINGS: dict[str, Callable[[bytes], str]] = {
    "hexadecimal": lambda key: key.hex(),
    "upper hexadecimal": lambda key: key.hex().upper(),
    "hexadecimal with spaces": lambda key: key.hex(" "),
    "hexadecimal with colons": lambda key: key.hex(":"),
    "base64": lambda key: base64.b64encode(key).decode(),
    "base64 for URLs": lambda key: base64.urlsafe_b64encode(key).decode(),
    "base64 in JSON": lambda key: json.dumps({"output": base64.b64encode(key).decode()}),
}


@pytest.mark.parametrize("form", KEY_ENCODINGS)
def test_encoded_authkey_on_one_line_is_redacted(form: str) -> None:
    for _ in range(5):
        key = secrets.token_bytes(256)
        needles = Needles([Secret("authkey", key)])
        encoded = KEY_ENCODINGS[form](key)
        for text in (encoded, f"node2 says: {encoded}", f"a\n  {encoded}\nb"):
            assert needles.search(outgoing_text(text).encode(), "text") == []
            assert needles.search(outgoing_json({"output": text}).encode(), "JSON") == []


def test_checksums_are_not_redacted() -> None:
    for digits in (64, 96, 128):
        for text in (SUM[:digits], " ".join(SUM[:digits] for _ in range(2)), f"sum /etc/x {SUM[:digits]}"):
            assert redact(text) == text


SUM = "0123456789abcdef" * 8


@pytest.mark.parametrize(
    "line",
    [
        "Started run-p7-i8.service - [systemd-run] /usr/local/bin/tool -uroot -pExample999.",
        "node1 systemd[1]: Started run-u7.service - /usr/local/bin/tool -uroot -pExample999.",
        "node1 systemd[1]: Started /usr/local/bin/tool -uroot -pExample999.",
        "Failed to start /usr/local/bin/tool Example999.",
        'Stopping backup.timer - "/opt/my tools/tool" Example999...',
    ],
)
def test_arguments_in_the_description_of_a_transient_unit_are_redacted(line: str) -> None:
    redacted = redact(line)
    assert "Example999" not in redacted
    assert "/tool" in redacted
    assert redact(redacted) == redacted


@pytest.mark.parametrize(
    "line", ["Started corosync.service - Corosync Cluster Engine.", '"Started a.service - /bin/true." is on node1']
)
def test_other_descriptions_of_units_are_kept(line: str) -> None:
    assert redact(line) == line
