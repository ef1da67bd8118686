"""The models that tie a regional database to its region and stores, also if the global database has forgotten them.

Backups and snapshots omit these rows, because they may be restored onto other stores. Each starting node writes them.
"""

from __future__ import annotations

from typing import Final

from django.db import models

DEPLOYMENT_LEASE: Final = "deployment"
"""The name of a lease that is never acquired or backed up. Its cursor identifies the regional database."""


class RegionLabelRow(models.Model):
    """The region that uses this database. The table has at most one row."""

    id = models.SmallIntegerField(primary_key=True)
    name = models.TextField()

    class Meta:
        db_table = "region_label"


class StoreNumberRow(models.Model):
    """The store that a number in `blob.stores` stands for."""

    number = models.SmallIntegerField(primary_key=True)
    store_id = models.CharField(max_length=64)

    class Meta:
        db_table = "store_number"
