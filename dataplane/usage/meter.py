"""Counts the requests and bytes of one process for the usage report.

A request is recorded for the owner of its bucket, or for its caller if it has no bucket.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.contracts.usage import COUNTERS, NO_BUCKET, RECEIVED, SENT, Payer, RequestClass, UsageCounts

LONG_REQUEST_SECONDS: Final = 4.0
"""The age from which the bytes of a request are counted while it runs, so that a crash loses few of them."""


def is_stranger(bucket: BucketRecord | None, caller: Principal | None) -> bool:
    """Return whether another tenant than the caller's pays. Only its successful requests may then cost anything."""
    return bucket is not None and (caller is None or caller.tenant_id != bucket.tenant_id)


class UsageMeter:
    """Accumulates counts until `take` collects them. It is not thread-safe."""

    def __init__(self) -> None:
        self._tallies: dict[int, tuple[Payer, list[int]]] = {}
        """The tallies, keyed by bucket ID, or by negated tenant ID for requests without a bucket."""
        self.before_take: list[Callable[[], None]] = []
        """The functions with which the interfaces count the progress of their long requests."""

    def count(
        self,
        bucket: BucketRecord | None,
        caller: Principal | None,
        request_class: RequestClass | None,
        received_bytes: int,
        sent_bytes: int,
    ) -> None:
        """Count a request that has ended, or only bytes if `request_class` is None."""
        if bucket is not None:
            found = self._tallies.get(bucket.id) or self._open(
                Payer(bucket.tenant_id, bucket.id, bucket.tenant_name, bucket.name)
            )
        elif caller is not None:
            found = self._tallies.get(-caller.tenant_id) or self._open(
                Payer(caller.tenant_id, NO_BUCKET, caller.tenant_name, "")
            )
        else:
            return
        tally = found[1]
        if request_class is not None:
            tally[request_class] += 1
        tally[RECEIVED] += received_bytes
        tally[SENT] += sent_bytes

    def _open(self, payer: Payer) -> tuple[Payer, list[int]]:
        return self._tallies.setdefault(payer.bucket_id or -payer.tenant_id, (payer, [0] * len(COUNTERS)))

    def take(self) -> UsageCounts:
        """Return and reset the counts."""
        for count_progress in self.before_take:
            count_progress()
        tallies, self._tallies = self._tallies, {}
        return {payer: tally for payer, tally in tallies.values() if any(tally)}
