"""The fingerprint of a secret that was deleted or replaced, which keeps `anvil apply` from setting it again."""

from __future__ import annotations

from django.db import models


class RevokedSecret(models.Model):
    subject = models.TextField()
    """The holder of the secret: `key:ACCESS KEY` or `webhook:TENANT/NAME`."""
    owner = models.TextField()
    """The key's app or the webhook, as `TENANT/NAME`."""
    audit_entry_id = models.BigIntegerField()
    """The audit entry of the revocation, or 0 for a suspected one. Versions up to 0.3.0 write only that entry."""
    fingerprint = models.TextField(blank=True)
    """`VERSION$SALT$DIGEST`, or an empty string if the audit entry leaves no secret to refuse."""

    class Meta:
        indexes = [
            models.Index(fields=["fingerprint"], name="revoked_secret_digest_index"),
            models.Index(fields=["audit_entry_id"], name="revoked_secret_entry_index"),
        ]

    def __str__(self) -> str:
        return f"a revoked secret of {self.subject}"


class Successor(models.TextChoices):
    """Who has set the secret that follows an unidentified revocation."""

    NOBODY = ""
    """There is none, or an administrator has certainly set it."""
    FILE = "file"
    UNKNOWN = "unknown"


class UnidentifiedRevocation(models.Model):
    """A revocation without a fingerprint: by a version up to 0.3.0, or of a secret that could not be decrypted.

    It is settled once a `RevokedSecret` has the same subject and `audit_entry_id`.
    """

    subject = models.TextField(db_index=True)
    audit_entry_id = models.BigIntegerField()
    successor = models.TextField(blank=True, default="", db_default="")
    """A `Successor`. The subject's oldest row is authoritative."""
    was_root_password = models.BooleanField(default=False, db_default=False)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["audit_entry_id", "subject"], name="unidentified_revocation_unique")
        ]

    def __str__(self) -> str:
        return f"an unidentified revocation of {self.subject}"
