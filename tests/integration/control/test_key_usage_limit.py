"""The deployment switches to one-time keys before the usage limit, once every node can read them."""

from __future__ import annotations

import asyncio

import pytest

from anvil_durability.server_keys.usage_limit import REPORT_USES, SWITCH_USES, KeyUseReporter, enforce_usage_limit
from control.models import Region
from dataplane.crypto.keys import WRAPPED_KEY_BYTES, WRITE_FORMAT, KeyRing


@pytest.fixture(autouse=True)
def _new_process(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(WRITE_FORMAT, "is_salted", False)
    monkeypatch.setattr(WRITE_FORMAT, "direct_uses", 0)


def switches_after_writes(ring: KeyRing, reporter: KeyUseReporter) -> bool:
    for _ in range(REPORT_USES):
        ring.seal(b"token", "session")
    asyncio.run(reporter.run())
    return len(ring.wrap(bytes(32), b"blob").wrapped_key) > WRAPPED_KEY_BYTES


def test_uses_without_journal_entries_cause_the_switch(region: Region, key_ring: KeyRing) -> None:
    reporter = KeyUseReporter()
    WRITE_FORMAT.direct_uses = SWITCH_USES - 2 * REPORT_USES
    for expected in (False, False, True):
        enforce_usage_limit(0)
        assert switches_after_writes(key_ring, reporter) == expected
