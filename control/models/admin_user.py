"""A person who signs in to the console or the REST API. Apps are not users: they have credentials."""

from __future__ import annotations

from typing import Any, ClassVar

from django.apps import apps
from django.contrib.auth.models import AbstractUser, UserManager
from django.db import models, transaction

from control.models.tenant import Tenant


class Role(models.TextChoices):
    SUPER_ADMIN = "SuperAdmin", "Super admin"
    READ_ONLY_VIEWER = "ReadOnlyViewer", "Read-only viewer"
    TENANT_ADMIN = "TenantAdmin", "Tenant admin"


class AdminUserManager(UserManager["AdminUser"]):
    """A user manager that gives new superusers, such as those from `createsuperuser`, the super admin role."""

    def create_superuser(
        self, username: str, email: str | None = None, password: str | None = None, **extra_fields: Any
    ) -> AdminUser:
        extra_fields.setdefault("role", Role.SUPER_ADMIN)
        return super().create_superuser(username, email, password, **extra_fields)


class AdminUser(AbstractUser):
    """A console user, whose permissions depend only on their role.

    A super admin can do everything, and a viewer has read-only access. A tenant admin has no Django permissions;
    `control/admin/tenancy.py` grants them access to specific pages.
    """

    role = models.CharField(max_length=32, choices=Role.choices, default=Role.READ_ONLY_VIEWER)
    tenant = models.ForeignKey(Tenant, on_delete=models.PROTECT, related_name="admins", null=True, blank=True)
    """The tenant that a tenant admin manages. It is null for other roles."""

    objects: ClassVar[AdminUserManager] = AdminUserManager()

    class Meta(AbstractUser.Meta):
        constraints = [
            models.CheckConstraint(condition=models.Q(role__in=Role.values), name="admin_user_role_known"),
            models.CheckConstraint(
                condition=(
                    models.Q(role=Role.SUPER_ADMIN, is_superuser=True)
                    | (~models.Q(role=Role.SUPER_ADMIN) & models.Q(is_superuser=False))
                ),
                name="admin_user_superuser_is_super_admin",
            ),
            models.CheckConstraint(
                condition=(
                    models.Q(role=Role.TENANT_ADMIN, tenant__isnull=False)
                    | (~models.Q(role=Role.TENANT_ADMIN) & models.Q(tenant__isnull=True))
                ),
                name="admin_user_tenant_of_tenant_admin",
            ),
        ]

    def save(self, *args: Any, **kwargs: Any) -> None:
        self.is_superuser = self.role == Role.SUPER_ADMIN
        self.is_staff = True
        fields = kwargs.get("update_fields")
        if fields is not None and "role" in fields:
            kwargs["update_fields"] = {*fields, "is_superuser", "is_staff"}
        has_new_password = getattr(self, "_password", None) is not None and not self._state.adding
        with transaction.atomic():
            super().save(*args, **kwargs)
            if has_new_password:  # Django ends the sessions itself, because they are bound to the password hash.
                apps.get_model("authtoken", "Token")._default_manager.filter(user=self).delete()

    @property
    def can_change_objects(self) -> bool:
        """Whether the user may read and modify objects in the buckets visible to them."""
        return self.role in (Role.SUPER_ADMIN, Role.TENANT_ADMIN)

    def has_perm(self, perm: str, obj: Any = None) -> bool:
        if self.is_active and self.role == Role.READ_ONLY_VIEWER:
            return perm.partition(".")[2].startswith("view_")
        return super().has_perm(perm, obj)

    def has_module_perms(self, app_label: str) -> bool:
        if self.is_active and self.role == Role.READ_ONLY_VIEWER:
            return True
        return super().has_module_perms(app_label)
