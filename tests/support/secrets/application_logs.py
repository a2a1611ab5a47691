"""Invented messages of applications, each with its values and the words that show the kind of the error."""

from typing import NamedTuple


class Logged(NamedTuple):
    text: str
    kind: str
    values: tuple[str, ...]


def _logged(text: str, kind: str, *values: str) -> Logged:
    assert all(part in text for part in (kind, *values))
    return Logged(text, kind, values)


MESSAGES = (
    _logged('ERROR:  invalid input syntax for type uuid: "sunshine"', "invalid input syntax for type uuid", "sunshine"),
    _logged("DETAIL:  Key (login)=(jane.roe@example.org) already exists.", "already exists", "jane.roe", "example.org"),
    _logged("DETAIL:  Failing row contains (7, Grant Young, shadow, 987).", "Failing row", "Grant", "shadow", "987"),
    _logged("DETAIL:  Failing row contains (1, correct horse staple).", "Failing row contains", "correct", "horse"),
    _logged("DETAIL:  Failing row contains (x, O'Callaghan, backup).", "Failing row", "Callaghan", "backup"),
    _logged('DETAIL:  Failing row contains (1, {"a": 1}, second entry', "Failing row", "second entry"),
    _logged("STATEMENT:  insert into t values ('O''Callaghan', 'Nguyễn Hoa')", "insert into", "Callaghan", "Nguyễn"),
    _logged("STATEMENT:  update t set note = 'first entry", "update", "first entry"),
    _logged("\twith measles', pin = 4921 where zip = 80331", "where", "measles", "4921", "80331"),
    _logged("STATEMENT:  select $$backup manager$$::int /* zebra */", "select", "backup manager", "zebra"),
    _logged("ERROR 1062 (23000): Duplicate entry 'info@mail.net' for key", "ERROR 1062", "info@mail.net"),
    _logged("cannot deliver to info@mail.net: Connection refused", "Connection refused", "info@mail.net"),
    _logged("payment with 5500 0055 5555 5559 was rejected", "was rejected", "5500", "0055", "5559"),
    _logged("payment with 4111111111111111 timed out after 30000 ms", "timed out after 30000 ms", "4111111111111111"),
    _logged("no answer from +49 171 555 019 or 078-05-1120", "no answer", "171", "555", "078", "1120"),
    _logged("no record for 山田太郎, born 1984-02-29", "no record", "山田", "1984", "02-29"),
    _logged("Invalid user Tr0ub4dor&3 from 198.51.100.77 port 4022", "Invalid user", "Tr0ub4dor", "198.51.100.77"),
    _logged("denied for 2001:db8::7 and test1234 and admin_2027", "denied", "2001:db8", "test1234", "admin_2027"),
    _logged(
        'connect() failed (111: Connection refused), request: "GET /api/reset/9f8e7d6c?q=access&to=root HTTP/1.1"',
        "connect() failed (111: Connection refused)",
        *("9f8e7d6c", "access", "root"),
    ),
    _logged("AH01618: user quentin not found: /records/patient-77413", "AH01618: user", "quentin", "77413"),
    _logged('level=error msg="disk is full" account=manager amount=250', 'msg="disk is full"', "manager", "250"),
    _logged("java.sql.SQLException: cannot parse «master» at line 1207", "java.sql.SQLException", "master"),
    _logged('open() "/var/www/uploads/vogelsang.pdf" failed (13: Permission denied)', "Permission denied", "vogelsang"),
)
VALUES = tuple(value for message in MESSAGES for value in message.values)
