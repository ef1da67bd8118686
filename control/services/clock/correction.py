"""Notices that a database's clock has been set back, and corrects the times that it left in the future."""

from __future__ import annotations

import logging
import time
from datetime import datetime, timedelta
from typing import Final

from django.db import connections, router

from control.models import Store
from control.services.clock.future_times import TOLERANCE, correct_future_times
from control.services.clock.start_times import correct_start_times
from control.services.origin import AuditOrigin
from dataplane.metadata.models import TaskRow

logger = logging.getLogger("control.services.clock.correction")

INTERVAL_SECONDS: Final = 30.0
SEARCH_INTERVAL_SECONDS: Final = 86400.0
"""The interval of searches without a visible step, for a clock that was ahead only between two readings."""


class ClockCorrection:
    """Each steward has one instance. It searches at its start too, because the clock may have changed before that."""

    def __init__(self, region: str, node_id: str, recovery_window_seconds: float) -> None:
        self._region = region
        self._origin = AuditOrigin(f"node:{node_id}", reason="The clock was set back.")
        self._recovery_window = timedelta(seconds=recovery_window_seconds)
        self._offsets: list[float] = []
        """How far each database's clock was ahead of the monotonic clock at the previous reading."""
        self._next_search_at = 0.0

    def run(self) -> None:
        """Correct the stored times if that is due. This blocks, and uses Django's connections."""
        clocks = [_now(router.db_for_write(model)) for model in (TaskRow, Store)]
        began = time.monotonic()
        offsets = [clock.timestamp() - began for clock in clocks]
        steps = (before - after for before, after in zip(self._offsets, offsets, strict=False))
        if max(steps, default=0.0) > TOLERANCE.total_seconds():
            self._next_search_at = 0.0
        self._offsets = offsets
        if began < self._next_search_at:
            return
        counts = correct_future_times(self._recovery_window)
        if documents := correct_start_times(self._region, clocks[0], self._origin):
            counts["control_bucketdocument"] = documents
        if counts:  # The search skips locked rows, so it is repeated until it finds nothing.
            logger.info("Times that lay in the future were corrected", extra={"rows": counts})
        else:
            self._next_search_at = began + SEARCH_INTERVAL_SECONDS


def _now(alias: str) -> datetime:
    with connections[alias].cursor() as cursor:
        cursor.execute("SELECT clock_timestamp()")
        now: datetime = cursor.fetchone()[0]
    return now
