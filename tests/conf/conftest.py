"""Validate the `--json` output of `corotui conf` against its schema."""

from tests.support.described_documents import _described_documents as _described_documents
