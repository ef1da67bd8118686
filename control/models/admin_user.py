"""A person who signs in to the console or the REST API."""

from __future__ import annotations

import hashlib
from typing import Any, ClassVar

from django.apps import apps
from django.contrib.auth.models import UserManager
from django.db import models, transaction

from control.models.credential import Credential
from control.models.iam.app import App
from control.models.second_factor import MARKER_CONSTRAINT, SecondFactorUser
from control.models.tenant import Tenant


class Role(models.TextChoices):
    SUPER_ADMIN = "SuperAdmin", "Super admin"
    READ_ONLY_VIEWER = "ReadOnlyViewer", "Read-only viewer"
    ONBOARDER = "Onboarder", "Onboarder"
    TENANT_ADMIN = "TenantAdmin", "Tenant admin"
    MEMBER = "Member", "Member"


TENANT_ROLES = (Role.TENANT_ADMIN, Role.MEMBER)
"""The roles that belong to one tenant."""
_IN_TENANT = models.Q(role__in=list(TENANT_ROLES))


class AdminUserManager(UserManager["AdminUser"]):
    """A user manager that gives new superusers, such as those from `createsuperuser`, the super admin role."""

    def create_superuser(
        self, username: str, email: str | None = None, password: str | None = None, **extra_fields: Any
    ) -> AdminUser:
        extra_fields.setdefault("role", Role.SUPER_ADMIN)
        return super().create_superuser(username, email, password, **extra_fields)


class AdminUser(SecondFactorUser):
    """A console user, whose permissions depend on their role.

    A super admin can do everything, and a viewer has read-only access. A tenant admin has no Django permissions;
    `control/admin/tenancy.py` grants them access to specific pages. A member can use only the object browser, with
    the permissions of `app`. An onboarder can only create tenants, through the REST API.
    """

    role = models.CharField(max_length=32, choices=Role.choices, default=Role.READ_ONLY_VIEWER)
    tenant = models.ForeignKey(Tenant, on_delete=models.PROTECT, related_name="admins", null=True, blank=True)
    """The tenant of a tenant admin or member. It is null for other roles."""
    issuer = models.CharField(max_length=512, blank=True, default="", db_default="", editable=False)
    """The provider that authenticates the user, or an empty string for a local account with a password."""
    subject = models.CharField(max_length=255, blank=True, default="", db_default="", editable=False)
    """The user's permanent ID at the issuer."""
    provider_groups = models.JSONField(null=True, blank=True, editable=False)
    """The names of the groups that the provider last reported."""
    app = models.ForeignKey(
        App, on_delete=models.SET_NULL, related_name="console_users", null=True, blank=True, editable=False
    )
    """The app that holds a member's permissions. It is retained while the user has another role."""
    credential = models.OneToOneField(
        Credential, on_delete=models.CASCADE, related_name="console_user", null=True, blank=True, editable=False
    )
    """The access key with which this account signs in, or null for a person's account."""
    suspended = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the account is inactive only because the provider no longer admits the person."""
    suspended_at = models.DateTimeField(null=True, editable=False)
    suspension_number = models.BigIntegerField(default=0, db_default=0, editable=False)
    """The position of the account's last suspension among those of all accounts."""
    must_change_password = models.BooleanField(default=False, db_default=False, editable=False)
    """Whether the member still has the generated password that an administrator saw and sent."""
    generation = models.BigIntegerField(default=0, db_default=0, editable=False)
    """Incrementing it revokes the user's console sessions, share links and temporary credentials."""

    objects: ClassVar[AdminUserManager] = AdminUserManager()

    class Meta(SecondFactorUser.Meta):
        constraints = [
            MARKER_CONSTRAINT,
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
                    (_IN_TENANT & models.Q(tenant__isnull=False)) | (~_IN_TENANT & models.Q(tenant__isnull=True))
                ),
                name="admin_user_tenant_of_tenant_admin",
            ),
            # Nodes of earlier versions would show the deployment's overview to any staff user.
            models.CheckConstraint(
                condition=~models.Q(is_staff=True, role=Role.MEMBER), name="admin_user_member_is_not_staff"
            ),
            models.CheckConstraint(
                condition=~models.Q(is_staff=True, role=Role.ONBOARDER), name="admin_user_onboarder_is_not_staff"
            ),
            models.UniqueConstraint(
                fields=["issuer", "subject"], condition=~models.Q(issuer=""), name="admin_user_issuer_subject_unique"
            ),
        ]

    def save(self, *args: Any, **kwargs: Any) -> None:
        self.is_superuser = self.role == Role.SUPER_ADMIN
        self.is_staff = self.role not in (Role.MEMBER, Role.ONBOARDER)
        fields = kwargs.get("update_fields")
        if fields is not None and "role" in fields:
            kwargs["update_fields"] = {*fields, "is_superuser", "is_staff"}
        has_new_password = getattr(self, "_password", None) is not None and not self._state.adding
        if has_new_password:
            self.must_change_password = False
            if fields is not None:
                kwargs["update_fields"] = {*kwargs["update_fields"], "must_change_password"}
        with transaction.atomic():
            super().save(*args, **kwargs)
            if has_new_password:  # Sessions and all other tokens are bound to the password hash.
                apps.get_model("authtoken", "Token")._default_manager.filter(user=self).delete()

    @property
    def is_member(self) -> bool:
        return self.role == Role.MEMBER

    @property
    def tenant_name(self) -> str:
        return self.tenant.name if self.tenant else ""

    @property
    def is_external(self) -> bool:
        """Whether the person signs in through LDAP or OpenID Connect."""
        return bool(self.issuer) and not self.credential_id

    @property
    def can_sign_in(self) -> bool:
        """Whether the account and its tenant are enabled and, for a member, so are its app and access key."""
        if not self.is_active or not self.is_member:
            return self.is_active and (self.tenant is None or self.tenant.enabled)
        app, key = self.app, self.credential
        return app is not None and app.enabled and app.tenant.enabled and (key is None or key.is_usable)

    @property
    def secret_version(self) -> str:
        """A value that changes whenever the password or the access key's secret does."""
        rotated = "" if self.credential is None else self.credential.rotated_at.timestamp()
        return hashlib.sha256(f"{self.password}:{rotated}".encode()).hexdigest()[:16]

    @property
    def generation_suffix(self) -> str:
        """The generation as sessions record it. It is empty at first, as in the sessions of earlier releases."""
        return f"#{self.generation}" if self.generation else ""

    @property
    def token_stamp(self) -> str:
        """A value that changes with the password, the second factor and the generation, which ends all REST tokens."""
        return hashlib.sha256(f"{self.generation}{self.password}".encode()).hexdigest()

    def _upgrade_hash(self, raw_password: str) -> None:
        tokens = self.rest_tokens.filter(account_stamp=self.token_stamp)
        with transaction.atomic():
            super()._upgrade_hash(raw_password)
            tokens.update(account_stamp=self.token_stamp)

    def get_session_auth_hash(self) -> str:
        key_version = self.secret_version if self.credential_id else ""
        return super().get_session_auth_hash() + key_version + self.generation_suffix

    @property
    def can_change_objects(self) -> bool:
        """Whether the role may read and modify objects. The store still authorizes each request."""
        return self.role in (Role.SUPER_ADMIN, Role.TENANT_ADMIN, Role.MEMBER)

    def has_perm(self, perm: str, obj: Any = None) -> bool:
        if self.is_active and self.role == Role.READ_ONLY_VIEWER:
            return perm.partition(".")[2].startswith("view_")
        return super().has_perm(perm, obj)

    def has_module_perms(self, app_label: str) -> bool:
        if self.is_active and self.role == Role.READ_ONLY_VIEWER:
            return True
        return super().has_module_perms(app_label)
