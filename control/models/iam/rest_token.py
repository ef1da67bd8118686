"""A token with which a program uses the REST API on behalf of a console user."""

from __future__ import annotations

from django.conf import settings
from django.db import models
from django.utils import timezone


class TokenScope(models.TextChoices):
    READ = "read", "Read: what a read-only viewer may do"
    ONBOARD = "onboard", "Onboard: only create new tenants"
    ADMIN = "admin", "Admin: everything that you may do"


class RestToken(models.Model):
    """A REST token. Only the hash of its secret is stored."""

    # Without a constraint, nodes that do not know this table can still delete users.
    user = models.ForeignKey(
        settings.AUTH_USER_MODEL, on_delete=models.CASCADE, related_name="rest_tokens", db_constraint=False
    )
    name = models.CharField(max_length=63, db_collation="C")
    is_named = models.BooleanField(default=True)
    """Whether its creator chose the name."""
    digest = models.CharField(max_length=64, db_collation="C")
    scope = models.CharField(max_length=16, choices=TokenScope.choices)
    tenant_id = models.BigIntegerField(null=True, blank=True)
    """The tenant of the tenant admin who created it. The token allows nothing while its user has another, or none."""
    account_stamp = models.CharField(max_length=64)
    """The user's `token_stamp` at creation. The token is valid only while the two are equal."""
    parent = models.ForeignKey("self", on_delete=models.CASCADE, related_name="children", null=True, blank=True)
    """The expiring token that created this one."""
    is_plain = models.BooleanField(default=False)
    """Whether it stands for a row of `authtoken_token`, which nodes before 0.5 read. It ends with that row."""
    created_at = models.DateTimeField(default=timezone.now)
    expires_at = models.DateTimeField(null=True, blank=True)
    """It is null only for tokens of releases before 0.5."""
    last_used_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        ordering = ["id"]
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["digest"], name="rest_token_digest_unique"),
            models.UniqueConstraint(fields=["user", "name"], name="rest_token_user_name_unique"),
        ]

    def __str__(self) -> str:
        return f"{self.user.username}/{self.name}"

    @property
    def is_expired(self) -> bool:
        return self.expires_at is not None and self.expires_at <= timezone.now()
