"""The columns of a console user's second factor.

They are in the user's row: a separate table would be missing from older backups, and after a restore its rows would
belong to whichever users have the same IDs. The row's lock makes each code work once across all nodes.
"""

from __future__ import annotations

from typing import Any, Final

from django.contrib.auth import hashers
from django.contrib.auth.models import AbstractUser
from django.db import models

PASSWORD_MARKER: Final = "otp$"  # noqa: S105 - not a secret
"""The prefix of the password hash of a user with a second factor.

Earlier versions take it for an unknown algorithm and refuse the password, instead of accepting it without a code.
"""
FIELDS: Final = (
    "otp_key_id",
    "otp_sealed_secret",
    "otp_last_step",
    "otp_recovery_hashes",
    "otp_failures",
    "otp_retry_at",
)
_IS_MARKED: Final = models.Q(password__startswith=PASSWORD_MARKER)
MARKER_CONSTRAINT: Final = models.CheckConstraint(
    condition=models.Q(otp_key_id="") | _IS_MARKED, name="admin_user_second_factor_marks_password"
)


class SecondFactorUser(AbstractUser):
    """A user who can have a TOTP secret and recovery codes."""

    otp_key_id = models.TextField(blank=True, default="", db_default="", editable=False)
    """The ID of the server key that encrypts the secret, or an empty string if there is no second factor."""
    otp_sealed_secret = models.BinaryField(null=True, blank=True)
    otp_last_step = models.BigIntegerField(default=0, db_default=0, editable=False)
    """The time step of the last accepted code. Only codes of later steps are accepted."""
    otp_recovery_hashes = models.JSONField(null=True, blank=True, editable=False)
    otp_failures = models.IntegerField(default=0, db_default=0, editable=False)
    """The number of wrong codes since the last correct one."""
    otp_retry_at = models.DateTimeField(null=True, blank=True, editable=False)

    class Meta(AbstractUser.Meta):
        abstract = True

    def save(self, *args: Any, **kwargs: Any) -> None:
        """Write the second factor only if `update_fields` names it, so that a stale instance cannot revive a code."""
        if not self._state.adding and kwargs.get("update_fields") is None:
            columns = (field.name for field in self._meta.fields if not field.primary_key)
            kwargs["update_fields"] = [name for name in columns if name not in FIELDS]
        super().save(*args, **kwargs)

    @property
    def has_second_factor(self) -> bool:
        return bool(self.otp_key_id)

    def set_password(self, raw_password: str | None) -> None:
        super().set_password(raw_password)
        if self.has_second_factor:
            self.password = PASSWORD_MARKER + self.password

    def check_password(self, raw_password: str | None) -> bool:
        """Check only the password. To sign someone in, use `control.sign_in.credentials`."""
        return hashers.check_password(raw_password, self.password.removeprefix(PASSWORD_MARKER), self._upgrade_hash)

    def _upgrade_hash(self, raw_password: str) -> None:
        """Replace the hash unless it has changed. In that case, a session for this stale instance is invalid."""
        marker = PASSWORD_MARKER if self.password.startswith(PASSWORD_MARKER) else ""
        upgraded = marker + hashers.make_password(raw_password)
        if type(self)._default_manager.filter(pk=self.pk, password=self.password).update(password=upgraded):
            self.password = upgraded
