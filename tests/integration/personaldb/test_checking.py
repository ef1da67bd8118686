"""Many entries are checked side by side: none is passed over, and the first that is wrong is named."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from anvil.personaldb.engine.entry_checks import BATCH_SIZE, verify_chain
from anvil.personaldb.format.entries import GENESIS, BadEntry
from tests.support.doubles.memory_group import MemoryGroup


@pytest.mark.parametrize("place", [0, BATCH_SIZE - 1, BATCH_SIZE, 2 * BATCH_SIZE + 1])
def test_the_first_wrong_entry_is_named(place: int) -> None:
    group = MemoryGroup(random.Random(1))
    head = group.create(b"{}")
    for _ in range(2 * BATCH_SIZE + 2):
        group.renew()
    entries = list(group.log)
    verify_chain(head, entries, 0, GENESIS)
    for wrong in (place, -1):
        entries[wrong] = replace(entries[wrong], signature=bytes(64))
    with pytest.raises(BadEntry, match=f"^entry {place + 1}: the signature does not fit"):
        verify_chain(head, entries, 0, GENESIS)
