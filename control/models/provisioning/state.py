"""The state that decides what a starting node or a settings file may set up, enable or set again."""

from __future__ import annotations

from django.db import models


class DisabledBy(models.TextChoices):
    """Who has disabled a tenant, app, key or webhook. Only an administrator undoes an administrator's decision."""

    ADMINISTRATOR = ""
    FILE = "file"
    PRUNING = "pruning"
    ROOT_LOCK = "root_lock"


class DeploymentState(models.Model):
    """The only row of its table, which is created by the first write. Its IDs may name rows that were deleted."""

    id = models.SmallIntegerField(primary_key=True, default=1)
    root_name = models.TextField(default="", db_default="")
    """The ROOT_USER that was last applied. An account is the root user's only if both its name and its ID match."""
    root_credential_id = models.BigIntegerField(default=0, db_default=0)
    root_user_id = models.BigIntegerField(default=0, db_default=0)
    root_key_is_ahead = models.BooleanField(default=False, db_default=False)
    """Whether an administrator has reset the root key, and the console password has not been set since."""
    root_user_is_locked = models.BooleanField(default=False, db_default=False)
    """Whether the root user's console account was last deactivated by `root_access=off`."""
    obeys_root_access = models.BooleanField(default=False, db_default=False)
    first_credential_id = models.BigIntegerField(null=True)
    """The key that the first start has created."""
    has_deleted_tenant = models.BooleanField(default=False, db_default=False)
    """Whether a tenant that was not temporary has ever been deleted."""
    last_suspension = models.BigIntegerField(default=0, db_default=0)
    """The highest `AdminUser.suspension_number`."""

    def __str__(self) -> str:
        return "the deployment's state"

    @classmethod
    def load(cls) -> DeploymentState:
        return cls.objects.first() or cls()

    @classmethod
    def store(cls, **values: object) -> None:
        """Set these columns, and leave the others as they are. Values may be expressions."""
        DeploymentState.objects.bulk_create([DeploymentState()], ignore_conflicts=True)
        cls.objects.update(**values)


class DefaultBucketName(models.Model):
    """A bucket that the tenant `default` has had. DEFAULT_BUCKETS does not make it public a second time."""

    name = models.TextField(primary_key=True)

    def __str__(self) -> str:
        return self.name
