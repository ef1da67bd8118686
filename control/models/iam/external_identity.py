"""A person at an LDAP directory or an OpenID Connect provider, who may or may not have a console account."""

from __future__ import annotations

from django.db import models


class ExternalIdentity(models.Model):
    """The state of a person's background check. It outlives their account, so that revoked sessions stay revoked."""

    digest = models.CharField(max_length=32, db_collation="C", editable=False)
    """A hash of the issuer and the subject, which identifies the person in session tokens."""
    issuer = models.TextField(editable=False)
    subject = models.TextField(editable=False)
    generation = models.BigIntegerField(default=0, editable=False)
    """Incrementing it revokes the role sessions that the person obtained through the provider."""
    ldap_role = models.TextField(default="", editable=False)
    """The role from LDAP_STS_ROLES that the person has assumed, as `TENANT/ROLE`."""
    key_id = models.TextField(default="", editable=False)
    sealed_grant = models.BinaryField(null=True)
    """The OpenID Connect refresh token and its context, encrypted with the server key `key_id`."""
    attempted_at = models.DateTimeField(null=True, editable=False)
    checked_at = models.DateTimeField(null=True, editable=False)
    problem = models.TextField(default="", editable=False)
    """The reason why the last check failed, or an empty string."""
    unconfirmed_since = models.DateTimeField(null=True, editable=False)
    """The time of the first inconclusive check since the person's last sign-in. Outages do not set it."""
    ended_by = models.JSONField(null=True, editable=False)
    """The names of the LDAP attributes that have disabled the account, until the directory shows them as lifted."""

    class Meta:
        verbose_name_plural = "external identities"
        constraints = [models.UniqueConstraint(fields=["digest"], name="external_identity_digest_unique")]

    def __str__(self) -> str:
        return f"{self.subject} at {self.issuer}"
