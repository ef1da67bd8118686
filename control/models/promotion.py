"""The promotions that have led to this global database. See `anvil_durability.promotion`."""

from __future__ import annotations

from typing import Final

from django.db import models

URL_CONTEXT: Final = "former-global-database:1"


class Promotion(models.Model):
    """A region has made its copy the global database."""

    generation = models.BigIntegerField()
    """The time of the promotion in milliseconds, and above all earlier ones. The first database has the number 0."""
    region = models.CharField(max_length=63, db_collation="C")
    database_id = models.UUIDField()
    """The ID of that region's own database, which outlives a renaming."""
    cluster = models.CharField(max_length=32, blank=True)
    """The ID of the region's self-managed cluster, or "" with the operator's PostgreSQL."""
    former_cluster = models.CharField(max_length=32, blank=True)
    copy_token = models.UUIDField()
    """The token of the copy's last round. The former database lacks it if that has been restored since."""
    copied_at = models.DateTimeField()
    """The instant that the copy showed, by the clock of the former database."""
    key_id = models.TextField(blank=True)
    sealed_url = models.BinaryField(null=True)
    """The URL of the operator's former database, encrypted with the server key `key_id`, until that has returned."""
    rejoined_at = models.DateTimeField(null=True)
    """When the changes of the former database were merged."""

    class Meta:
        ordering = ["generation"]
        default_permissions = ()

    def __str__(self) -> str:
        return f"the promotion of {self.region}"


class PromotedRow(models.Model):
    """A row as a promotion found it. It shows which side has changed what since."""

    generation = models.BigIntegerField()
    table_name = models.TextField()
    key = models.JSONField()
    digests = models.JSONField()
    """A hash of each column's value, so that no secret outlives its row."""

    class Meta:
        default_permissions = ()

    def __str__(self) -> str:
        return self.table_name
