"""The table of leases for global jobs. `dataplane.tasks.leased` implements the logic."""

from __future__ import annotations

from dataplane.metadata.models.queue import AbstractLeaseRow


class Lease(AbstractLeaseRow):
    class Meta(AbstractLeaseRow.Meta):
        ordering = ["name"]
