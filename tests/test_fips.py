"""corotui uses only the hash functions that work on a machine in FIPS mode, and no cipher of its own."""

import ast

import pytest

from tests.support.code_structure import CHECKOUT

APPROVED = {"sha256", "sha384", "sha512"}
LIBRARIES = {"hashlib", "hmac", "cryptography", "crypt"}
HASHING_UUIDS = {"uuid3", "uuid5"}


def is_approved(call: ast.Call) -> bool:
    name = ast.unparse(call.func)
    arguments = [ast.unparse(argument) for argument in (*call.args, *call.keywords)]
    if name == "hashlib.md5":
        return "usedforsecurity=False" in arguments
    if name in ("hmac.new", "hmac.digest", "hashlib.new", "hashlib.file_digest"):
        return any(argument.strip("'") in APPROVED for argument in arguments)
    # RHEL takes BLAKE2 from OpenSSL, which lacks its parameters (00329-fips.patch), so usedforsecurity does not help.
    return name == "hmac.compare_digest" or name.removeprefix("hashlib.") in APPROVED


def refused_uses(source: str) -> list[str]:
    """Return the uses that FIPS mode may refuse, and the imports that would hide such a use."""
    nodes = list(ast.walk(ast.parse(source)))
    approved = {node.func for node in nodes if isinstance(node, ast.Call) and is_approved(node)}
    refused: list[ast.AST] = []
    for node in nodes:
        match node:
            case ast.ImportFrom(module=str(module)) if module.split(".")[0] in LIBRARIES:
                refused.append(node)
            case ast.alias(name=name) if name.split(".")[0] in LIBRARIES | HASHING_UUIDS:
                if node.asname or name not in ("hashlib", "hmac"):
                    refused.append(node)
            case ast.Attribute(value=ast.Name(id="hashlib" | "hmac")) if node not in approved:
                refused.append(node)
            case ast.Attribute(attr=name) if name in HASHING_UUIDS:
                refused.append(node)
    return [ast.unparse(node) for node in refused]


@pytest.mark.parametrize(
    "source",
    [
        "hashlib.blake2b(text, digest_size=8, usedforsecurity=False)",
        "hashlib.md5(text)",
        "hashlib.new('md5')",
        "hmac.new(key, text, 'md5')",
        "digest = hashlib.sha1",
        "from hashlib import md5",
        "import hashlib as hashes",
        "import cryptography.fernet",
        "uuid.uuid3(space, name)",
    ],
)
def test_refused_use_is_detected(source: str) -> None:
    assert refused_uses(source)


def test_source_has_no_use_that_fips_mode_refuses() -> None:
    found = {path: refused_uses(path.read_text(encoding="utf-8")) for path in (CHECKOUT / "corotui").rglob("*.py")}
    assert {path: uses for path, uses in found.items() if uses} == {}
