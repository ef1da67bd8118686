"""Checks the signatures, the order and the payloads of entries that a node has sent."""

from __future__ import annotations

import os
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from anvil.personaldb.engine.remote import ReceivedEntry, RemoteHead
from anvil.personaldb.format.entries import EntryKind, check_entry, check_payload, sha256

BATCH_SIZE: Final = 50
"""The number of entries in a thread's batch.

Signature checks take a third of the time to catch up, and release the GIL.
"""
_MAX_THREADS: Final = 4


def verify_chain(head: RemoteHead, entries: Sequence[ReceivedEntry], index: int, previous: str) -> None:
    """Raise `BadEntry` unless the entries are validly signed and follow entry `index`, whose hash is `previous`."""

    def check_from(start: int) -> None:
        before = sha256(entries[start - 1].statement) if start else previous
        for number, entry in enumerate(entries[start : start + BATCH_SIZE], index + start + 1):
            statement = check_entry(
                entry.statement, entry.signature, head.keys, group=head.group, index=number, previous=before
            )
            if entry.payload or statement.kind is not EntryKind.SNAPSHOT:
                check_payload(statement, entry.payload)
            before = sha256(entry.statement)

    if len(entries) <= BATCH_SIZE:
        check_from(0)
        return
    with ThreadPoolExecutor(min(os.cpu_count() or 1, _MAX_THREADS)) as threads:
        list(threads.map(check_from, range(0, len(entries), BATCH_SIZE)))
