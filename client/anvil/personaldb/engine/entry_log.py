"""Summarizes the last entries of a file's history, without the network."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path
from anvil.personaldb.format.changesets import changes_in
from anvil.personaldb.format.entries import EntryKind, read_statement


def read_log(path: Path, limit: int) -> Iterator[dict[str, Any]]:
    """Yield the last `limit` entries, oldest first, as programs receive them in JSON."""
    with closing(BaseCopy(base_copy_path(path))) as base:
        last = base.head[0]
        for number, entry in base.entries():
            if number <= last - limit:
                continue
            statement = read_statement(entry.statement)
            changes = changes_in(entry.payload) if statement.kind is EntryKind.CHANGESET else ()
            yield {
                "index": number,
                "time": datetime.fromtimestamp(statement.time / 1e6, UTC).isoformat(),
                "author": statement.author,
                "kind": statement.kind.value,
                "rows": dict(Counter(change.table for change in changes)),
                "deleted": dict(Counter(change.table for change in changes if change.operation == "DELETE")),
                "payload_sha256": statement.payload_hash,
                "key": statement.key,
            }
