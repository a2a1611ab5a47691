"""Finds passwords by the text around them: a name such as PGPASSWORD, the option of a tool, or an nvpair. Pure.

Each search continues after the value that it has read, so the time is linear in the length of the text.
"""

import re
from collections.abc import Iterator

from corotui.patterns import regex

Span = tuple[int, int]
"""The start and end of a secret in a text."""

# Names

_SECRET_NAME = regex(
    r"(?:(?<!no)pass_?(?:wor[dt]|wd|phrase|code)[0-9]{0,2}|(?<!by)(?<!com)(?<!ask)(?<!sur)(?<!over)pass|(?<!old)pwd"
    r"|pw|psk|(?:secret|access|api|app|application|account|encryption)[_-]?key|secret|token|community"
    r"|masterauth|cli_auth|hexadecimal[_-]kg|cookie|credentials?|kennwort)"
    r"(?:(?:_file)?_(?:content|value|hash))?(?![a-z0-9_-])"
)
"""Matches the end of a name, in lower case."""
_NAME_HINTS = ("pass", "pw", "psk", "secret", "key", "token", "community", "auth", "hexadec", "cookie", "cred", "kennw")
"""Each match of `_SECRET_NAME` contains one of these words. Searching for them first is ten times faster."""
_NAME_START = regex(r"[\w./-]*\Z")
_MAX_NAME = 40
_AMBIGUOUS_NAME = regex(r"[a-z0-9-]*(?:pass|pw|pwd|psk|token|cookie|credentials?)|[a-z0-9-]+secret")
"""Matches names that can also be a word, a host or a resource, so that "NAME: text" is a sentence."""

_QUOTE = r"(?:\\{0,3}[\"']|&quot;)"
_AFTER_NAME = regex(
    rf"(?P<quote>{_QUOTE})?[ \t]{{0,40}}(?:(?P<equals>=>|:?=)(?![ \t]+[\w.-]{{1,40}}=[^\s=])|(?P<colon>:(?!:)))[ \t]*+"
    r"|(?P<element>>)(?=[^<>\n]{1,200}</)"
    r"|(?P<blank>[\"'], ?|[ \t]++(?:is )?|\((?=[\"']))"
)
_RANDOM_WORD = regex(r"(?=\S{0,40}[0-9])(?=\S{0,40}[A-Za-z])[A-Za-z0-9][^\s=/:,()]{5}")
_NUMBER = regex(r"[\"']?[0-9.]{1,10}(?:m?s)?(?![^\s\\\"'`,.;:)}\]])")
_ACCESS_TOKEN = regex(rf"{_QUOTE}?(?=\S{{0,40}}[0-9])(?=\S{{0,40}}[A-Za-z])[\w.+/-]{{8}}")
_NO_SECRET_AFTER_COLON = regex(r"(?<=:)(?:chauthtok|[0-9]{1,2}\b)")  # PAM's service, or a clone instance
_DIRECTORY = regex(r"[/.~]|\S{1,200} ; ")

# Values

# A quote before a letter does not end a quotation.
_VALUE = regex(
    r"(?P<quote>\\{1,3}[\"']|&quot;)(?P<escaped>[^\n]*?)(?:(?<!\\)(?P=quote)|$)"
    r'|"(?P<double>(?:\\.|"(?=\w)|[^"\n])*)'
    r"|'(?P<single>(?:'\\''|'\"'\"'|''|'(?=\w)|[^'\n])*)"
    r"|(?P<bare>(?:\\ |\S)+)",
    re.MULTILINE,
)
_PUNCTUATION_AFTER = regex(r"(?:/>|[\"'`)\]}]){0,3}[,;.]?\Z")
_NO_VALUE = regex(
    # The placeholder, also if it was truncated or wrapped
    rf"{_QUOTE}?\((?:left(?![^\s…])|l?e?f?…)"
    # The end of a quotation, as in: grep "password=" FILE
    r"|[\"'`](?:[,.;:)\]]?(?:\s|\Z)|,[\"'])"
    # A mask, a shell variable or a flag
    rf"|{_QUOTE}?(?:\*+|\$(?:\d|[A-Z_]+|\{{\w+\}})|…|\.\.\.|\[set\]|\(null\)|<\w{{1,20}}>|[{{\[]|(?i:yes|no|true|false|none|null))"
    r"(?=[\\\"'`,.;)\]}]{0,4}(?:\s|\Z))"
)
_OTHER_OPTION = regex(r"--?[A-Za-z][a-z-]{0,40}(?![^\s=,.])|(?:option|argument|requires) |(?:or|and) -")
_SENTENCE = regex(
    r"(?i:an?|the|is|was|and|or|to|in|for|if|it|not|too|must|can|cannot|could|unable|use|run|enter|check|see"
    r"|parameter|permission|access|authentication|connection|operation|error|warning|failed|invalid"
    r"|incorrect|wrong|bad|missing|unknown|sorry|timed|sudo):?,? [\w`\"']"
    rf"|(?i:password) (?:updated|unchanged|changed|for|is)\b|{_OTHER_OPTION.pattern}"
)
"""Matches the start of a message or of another option, where a value could also follow."""

# Tools

_PASSWORD_OPTIONS = {
    r"fence_(?!(?:xvm|virt|virtd|kdump|kdump_send|tool|node)\b)\w{1,40}": "-p",
    r"fence_(?:apc_snmp|cisco_mds|eaton_snmp|ibmblade|ifmib|intelmodular|ipdu)": "-P -c",
    r"ipmitool": "-P -k -y",
    r"ipmiutil": "-P -R",
    r"ipmi-[a-z-]{1,20}|ipmipower|ipmiconsole|bmc-[a-z]{1,20}": "-p -k",
    r"pcs|sshpass|i?racadm|ilorest|hdbsql|mongo(?:sh|dump|restore)?": "-p",
    r"useradd|usermod|(?:docker|podman|az) login": "-p",
    r"(?:mysql|mariadb)(?:-?(?:admin|dump|check|show|import|binlog|backup)|[_-]upgrade)?|mariabackup": "-p+",
    r"(?:redis|valkey)-(?:cli|benchmark)": "-a",
    r"ldap(?:search|add|modify|delete|whoami|compare|modrdn|exop)": "-w",
    r"ldappasswd": "-w -a -s",
    r"snmp(?:bulk)?(?:get|getnext|set|walk|trap|status|table)": "-c -A -X",
    r"sqlcmd|isql|bcp": "-P",
    r"curl|etcdctl": "-u: -U: --user: --proxy-user:",
    r"smbclient|rpcclient": "-U% --user%",
}
"""The options that take a password, by tool. Long options with a secret name need no entry.

"+" marks an option whose value must follow without a space. ":" and "%" separate a user name from the password.
"""
_TOOLS = tuple((re.compile(tool), options.split()) for tool, options in _PASSWORD_OPTIONS.items())
_OTHER_PROGRAMS = (
    r"ssh|scp|sftp|rsync|mkdir|cp|install|mktemp|ps|ss|netstat|nc|ping|psql|pg_\w{1,20}|systemctl|journalctl|grep"
)
_WORD_END = r"(?=[\"']?(?:\s|, ?[\"']))"
_TOOL = regex(rf"(?<![\w.-])(?P<tool>{'|'.join(_PASSWORD_OPTIONS)})(?:\.py|\.exe)?{_WORD_END}")
_COMMAND_PART = regex(
    rf"{_TOOL.pattern}|(?<![\w.=-])(?P<other>{_OTHER_PROGRAMS})(?=\s)|(?P<end>(?<!\\)\n| \|\|? | && |; )"
    r"|(?<![^\s\"'])(?P<option>--[a-z-]{1,20}|-[A-Za-z])"
)
_OPTION_START = regex(r"-(?<=[\s\"']-)[A-Za-z-]")
_AFTER_OPTION = regex(r"[\"'], ?|(?:[ \t]|\\\n)++|=")
_ENDS_WITH_OPTION = regex(r" -[\w-]+ \Z")
_USER = regex(r"[^:%]{0,200}[:%]")
_OPTION_GROUP = regex(r"[sSkLfvi]{1,6}u(?= )")  # as in: curl -sku USER:PASSWORD

# Other forms

_PHRASE = regex(
    r"identified (?:with \w{1,40} )?by (?=\\?[\"'])|authorization[\"']?: ?[\"']?(?:basic|bearer|token) "
    r"|cibsecret set \S{1,200} \S{1,200} |resource secret \S{1,200} set \S{1,200} "
    r"|(?:sqlplus|rman|dgmgrl) (?:-\w{1,10} |target ){0,4}[\"']?\w{1,40}/(?=\w)"
    r"|(?:requirepass|masterauth|rootpw|bindpw|auth_pass|shared-secret) (?![=:])"
    r"|(?:db2 [\"']?(?:connect|attach) (?:to \S{1,100} )?|(?:connect|attach) to \S{1,100} )user \S{1,100} using "
    r"|(?:change_password|add_user|authenticate_user) \w{1,40} |user set password \d{1,3} "
    r"|sapcontrol (?:-\w{1,20} \S{1,100} ){0,4}-user \w{1,40} "
    r"|hdbuserstore (?:-\w \S{1,100} ){0,3}set \S{1,100} \S{1,400} \S{1,100} "
)
_PHRASE_HINTS = (
    *("identified", "auth", "secret", "sqlplus", "rman ", "dgmgrl", "pass", "pw ", "user ", "sapcontrol"),
    "hdbuserstore",
)
_LOGIN = regex(
    r"auth[\"']? ?= ?[\"']?[\w.@-]{1,64}:(?!//|\(l?e?f?t?[ …])([^\s\"']+)"  # as in Galera's wsrep_sst_auth
    r"|(?<![\w/.-])sys(?:tem)?/([^\s/@]{1,200})@\w"  # Oracle's administrators
    r"|(?:login|credentials|user(?:name)? ?/ ?pass(?:word)?): [\w.@-]{1,64}[/:]"
    r"(?!/|\(l?e?f?t?[ …])(?=[^\s/]{0,40}[a-z])([^\s\"']{6,200})"  # as people write it into a ticket
    r"|:([^\s:]{1,200})@(?:tcp|unix)\("  # the MySQL driver of Go
)
"""Matches a user name and a password in one word, in lower case."""
_LOGIN_HINTS = ("@", "auth", "login: ", "credentials: ", "pass: ", "password: ")
_ECHO = regex(r"\becho (?:-\w )?(?=[^|\n]{1,200}\| ?(?:sudo )?(?:\S{0,20}/)?(?:chpasswd|passwd|sudo -S)\b)")
_PAIR_PART = regex(
    rf"(?<![\w-])(?P<key>name|id|value)(?:{_QUOTE})? ?[=:] ?"
    r"|(?<!\S)(?:(?P<name>-[np]|--name|--set-parameter)|(?P<value>-[vU]|--update|--(?:parameter-)?value))[ =]"
)
_PAIR_BOUNDARY = regex(r"[<>{}|]|(?<!&quot);")
_MAX_PAIR_GAP = 80
_ATTRIBUTE_CHANGE = regex(r"Setting (\S{1,200})\[\S{1,255}\](?: in \S{1,200})?: (\S{1,200}) -> (\S+)")
_LOWER_CASE = {code: code + 32 for code in range(ord("A"), ord("Z") + 1)}


def is_secret_name(name: str) -> bool:
    """True if a parameter or variable with this name holds a secret."""
    ending = name[-_MAX_NAME:].lower()
    return any(match.end() == len(ending) for match in _SECRET_NAME.finditer(ending))


def find_passwords(text: str) -> Iterator[Span]:
    """Yield the positions of the passwords in a text, in no particular order. They can overlap."""
    lower = text.lower() if text.isascii() else text.translate(_LOWER_CASE)  # keeps all positions
    if _contains_any(lower, _NAME_HINTS) and _SECRET_NAME.search(lower):
        yield from _named_values(text, lower)
        yield from _pair_values(text)
        yield from _attribute_changes(text)
        yield from _values_after(_ECHO, text, text)
    if _OPTION_START.search(text):
        yield from _option_values(text)
    if _contains_any(lower, _PHRASE_HINTS):
        yield from _values_after(_PHRASE, text, lower)
    if _contains_any(lower, _LOGIN_HINTS):
        yield from (login.span(login.lastindex or 0) for login in _LOGIN.finditer(lower))


def _contains_any(text: str, words: tuple[str, ...]) -> bool:
    return any(map(text.__contains__, words))


def _value_at(text: str, position: int) -> Span | None:
    """Return the word or quotation at a position, without its quotes. An unclosed quotation ends with the line."""
    match = None if _NO_VALUE.match(text, position) else _VALUE.match(text, position)
    if match is None:
        return None
    start, end = match.span(match.lastgroup or 0)
    if match["bare"] and (punctuation := _PUNCTUATION_AFTER.search(text, max(start, end - 7), end)):
        end = punctuation.start()
    return (start, end) if start < end else None


def _values_after(prefix: re.Pattern[str], text: str, searched: str) -> Iterator[Span]:
    position = 0
    while match := prefix.search(searched, position):
        position = match.end()
        if not _SENTENCE.match(text, position) and (value := _value_at(text, position)):
            yield value
            position = value[1]


def _named_values(text: str, lower: str) -> Iterator[Span]:
    position = 0
    while ending := _SECRET_NAME.search(lower, position):
        position = ending.end()
        separator = _AFTER_NAME.match(text, position)
        if separator is None:
            continue
        start = _NAME_START.search(text, max(0, position - _MAX_NAME), position)
        if start is None or not _introduces_value(start[0], separator):
            continue
        if separator["element"]:
            value: Span | None = (separator.end(), text.index("</", separator.end()))
        else:
            value = _value_at(text, separator.end())
        if value is not None:
            yield value
            position = value[1]


def _introduces_value(name: str, separator: re.Match[str]) -> bool:
    """True if a secret follows a name that ends in a password word, and the separator after that name."""
    text = separator.string
    position = separator.end()
    word = name.lower().rpartition(".")[2]
    is_ambiguous = bool(_AMBIGUOUS_NAME.fullmatch(word))
    if word == "token":  # corosync's token is a timeout
        return not separator["blank"] and bool(_ACCESS_TOKEN.match(text, position))
    if (word in ("pass", "pw") or word.endswith("token")) and _NUMBER.match(text, position):
        return False
    if (name == "PWD" or word.endswith("credentials")) and _DIRECTORY.match(text, position):
        return False
    if separator["equals"] or separator["element"]:
        return True
    if _SENTENCE.match(text, position) or "/" in name:
        return False
    if separator["colon"]:
        if is_ambiguous:
            return text.startswith(('"', "'", "\\"), position) or bool(_RANDOM_WORD.match(text, position))
        return not _NO_SECRET_AFTER_COLON.match(text, position)
    if name.startswith("-"):
        return not name.startswith(("--no-", "--ask-", "--skip-"))
    if separator[0].startswith(("'", '"')):
        return False
    is_quoted = text.startswith(("'", '"'), position)
    if word.endswith(("password", "passwort", "passwd", "passphrase")):
        return is_quoted or bool(_RANDOM_WORD.match(text, position))
    return is_quoted and word.endswith(("secret", "key", "psk", "cookie", "community"))


def _option_values(text: str) -> Iterator[Span]:
    """Yield the values of password options. An option belongs to the tools before it in the same command."""
    options: set[str] = set()
    tool = ""
    position = 0
    while part := (_COMMAND_PART if options else _TOOL).search(text, position):
        position = part.end()
        if part["tool"]:
            tool = part["tool"]
            options.update(option for pattern, known in _TOOLS if pattern.fullmatch(tool) for option in known)
        elif part["option"]:
            value, position = _option_value(part, options)
            if value is not None:
                yield value
        elif part["end"] or tool == "sshpass" or not _follows_option(text, part.start()):
            options.clear()


def _follows_option(text: str, position: int) -> bool:
    return bool(_ENDS_WITH_OPTION.search(text, max(0, position - _MAX_NAME), position))


def _option_value(part: re.Match[str], options: set[str]) -> tuple[Span | None, int]:
    """Return the password that an option passes, if any, and the position after what was read."""
    text = part.string
    option = part["option"]
    position = part.end()
    if "-u:" in options and (group := _OPTION_GROUP.match(text, part.start() + 1)):
        option = "-u"
        position = group.end()
    separator = _AFTER_OPTION.match(text, position)
    has_user = f"{option}:" in options or f"{option}%" in options
    if not (has_user or option in options or (separator is None and f"{option}+" in options)):
        return None, position
    position = separator.end() if separator else position
    value = None if _OTHER_OPTION.match(text, position) else _value_at(text, position)
    if value is None:
        return None, position
    start, end = value
    if not has_user:
        return value, end
    user = _USER.match(text, start, end)
    if user is None or user.end() == end or _NO_VALUE.match(text, user.end()):
        return None, end
    return (user.end(), end), end


def _pair_values(text: str) -> Iterator[Span]:
    """Yield the values of pairs whose name is secret, in XML, JSON, CIB diffs and the options of Pacemaker's tools."""
    for pair in _pairs(text):
        name = pair.get("name") or pair.get("id")
        if name and "value" in pair and _is_secret_pair(text[slice(*name)], text[slice(*pair["value"])]):
            yield pair["value"]


def _is_secret_pair(name: str, value: str) -> bool:
    return is_secret_name(name) and not (name.endswith("token") and value.isdecimal())


def _pairs(text: str) -> Iterator[dict[str, Span]]:
    """Yield the positions of each adjacent name, ID and value."""
    pair: dict[str, Span] = {}
    position = 0
    while part := _PAIR_PART.search(text, position):
        key = part["key"] or ("name" if part["name"] else "value")
        is_far = part.start() - position > _MAX_PAIR_GAP
        if key in pair or is_far or _PAIR_BOUNDARY.search(text, position, part.start()):
            yield pair
            pair = {}
        position = part.end()
        if value := _value_at(text, position):
            pair[key] = value
            position = value[1]
    yield pair


def _attribute_changes(text: str) -> Iterator[Span]:
    """Yield the old and new value in the message that pacemaker-attrd logs for a node attribute."""
    for change in _ATTRIBUTE_CHANGE.finditer(text):
        if is_secret_name(change[1]):
            yield from (change.span(group) for group in (2, 3) if change[group] not in ("(unset)", "(left"))
