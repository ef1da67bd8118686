"""Switches the deployment to the salted ciphertext format long before a key reaches its limit of 2**32 uses.

All regions share the server key and read each other's secrets, so the count and the decision are in the global
database. The switch is permanent.

Numbered generations of subkeys would instead depend on a counter that restores and regions must keep correct for ever.
"""

from __future__ import annotations

import logging
from typing import Final

from django.db import connections

from anvil_durability.databases.db_router import GLOBAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from control.models import Lease, Region
from dataplane.crypto.keys import WRITE_FORMAT
from dataplane.tasks.registry import PeriodicJob

logger = logging.getLogger("anvil_durability.server_keys.usage_limit")

SWITCH_USES: Final = 1 << 30
REPORT_USES: Final = 1000
"""The number of uses that a process collects before it contacts the database."""
_NAME: Final = "server-key-uses"
_INTERVAL_SECONDS: Final = 10.0
# This is one statement, so that a node that freezes cannot keep the row locked. The token is the count.
_ADD_USES: Final = """
    INSERT INTO control_lease AS lease (name, holder, token, expires) VALUES (%s, '', %s, now())
    ON CONFLICT (name) DO UPDATE SET token = lease.token + excluded.token
    RETURNING cursor ->> 'format' = 'salted'
    """


class KeyUseReporter:
    """Adds the encryptions of this process to the deployment's count, and adopts the deployment's format."""

    def __init__(self) -> None:
        self._reported_uses = 0

    def periodic_job(self) -> PeriodicJob:
        return PeriodicJob(_NAME, self.run, _INTERVAL_SECONDS)

    async def run(self) -> None:
        uses = WRITE_FORMAT.direct_uses - self._reported_uses
        if uses >= REPORT_USES and not WRITE_FORMAT.is_salted:
            WRITE_FORMAT.is_salted = await in_thread(_add_uses, uses)
            self._reported_uses += uses


def enforce_usage_limit(region_writes: int) -> None:
    """Switch to the salted format if it is due and every node can read it.

    `region_writes` is the estimate from the journal. Unlike the reported count, it includes the writes of version 0.1
    and those before a restore. Each region may use an equal share of the threshold.
    """
    row = Lease.objects.filter(name=_NAME).first()
    if row is not None and row.cursor is not None:
        return
    uses = max(region_writes * Region.objects.count(), row.token if row else 0)
    if uses < SWITCH_USES:
        return
    _add_uses(0)  # This creates the row if no process has reported yet.
    Lease.objects.filter(name=_NAME).update(cursor={"format": "salted"})
    logger.info("Switched to one-time keys derived from the server key", extra={"uses": uses})


def _add_uses(uses: int) -> bool:
    """Increase the count, and return whether the deployment uses the salted format."""
    with connections[GLOBAL_ALIAS].cursor() as cursor:
        cursor.execute(_ADD_USES, [_NAME, uses])
        return bool(cursor.fetchone()[0])
