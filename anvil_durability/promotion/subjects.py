"""Says for each table of the global database how the changes of a superseded database are merged."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from django.db.models import Model

from control import models
from control.models.iam import links


class Rule(enum.Enum):
    SWITCH = enum.auto()
    """Take the columns if the first is false. An optional second one is empty if an administrator has done that."""
    TAKE = enum.auto()
    """Take the columns unless both sides have changed them, which ends the row's access."""
    FOLLOW = enum.auto()
    """Take the columns unless both sides have changed them. They give no access."""
    POLICY = enum.auto()
    """Take the text unless both sides have changed it. It then allows only what both allow."""
    SUBSET = enum.auto()
    """Take a list of what is allowed, where null is everything. If both sides have changed it, keep what both allow."""
    COUNTER = enum.auto()
    END = enum.auto()
    """End the row's access."""


class Aspect(NamedTuple):
    """Columns that belong together."""

    rule: Rule
    columns: tuple[str, ...]
    companions: tuple[str, ...] = ()
    """Further columns to take. They may change without a meaning, as a secret does when it is encrypted again."""


class Fate(enum.Enum):
    LIST = enum.auto()
    DELETE = enum.auto()
    DISABLE = enum.auto()
    ADOPT = enum.auto()
    DENY = enum.auto()
    """Take over only the statements that deny."""


class Subject(NamedTuple):
    model: type[Model]
    aspects: tuple[Aspect, ...] = ()
    key: tuple[str, ...] = ("id",)
    """The columns that mean the same row on both sides, even if one has deleted it and created it again."""
    deleted: Fate = Fate.DELETE
    created: Fate = Fate.LIST
    disabled: Mapping[str, Any] | None = None
    """The values that end the row's access. Without any, the row is deleted for that."""
    ignored: tuple[str, ...] = ()
    """The columns that change by themselves."""
    is_topology: bool = False
    """Whether only the aspects count, and only those outside the promoted region."""
    extra: str = "'{}'"
    """A JSON object with further values of the row `t`, in SQL."""

    @property
    def table(self) -> str:
        return self.model._meta.db_table


def _take(*columns: str, also: tuple[str, ...] = ()) -> Aspect:
    return Aspect(Rule.TAKE, columns, also)


def _follow(*columns: str) -> Aspect:
    return Aspect(Rule.FOLLOW, columns)


def _machines(model: type[Model], *aspects: Aspect) -> Subject:
    return Subject(model, aspects, deleted=Fate.LIST, created=Fate.ADOPT, is_topology=True)


_ENABLED: Final = Aspect(Rule.SWITCH, ("enabled", "disabled_by"))
_OFF: Final = {"enabled": False, "disabled_by": ""}
_TEXT: Final = Aspect(Rule.POLICY, ("text",))
_GENERATION: Final = Aspect(Rule.COUNTER, ("generation",))
_OUTCOME: Final = ("is_failing", "last_error", "last_error_at", "failing_bucket")
_DEFAULT_TEXT: Final = """jsonb_build_object('text',
    (SELECT text FROM control_iampolicyversion WHERE policy_id = t.id AND number = t.default_version))"""

_SECRET: Final = _take("rotated_at", also=("sealed_secret", "key_id", "service_key_id", "secret_set_by"))
_USER: Final = (
    Aspect(Rule.SWITCH, ("is_active", "suspended"), ("suspended_at", "suspension_number")),
    _take("password", "otp_recovery_hashes", also=("must_change_password", "otp_key_id", "otp_sealed_secret")),
    _take("role", "tenant_id", also=("is_superuser", "is_staff", "app_id")),
    _take("provider_groups"),
    _GENERATION,
)
_SIGN_INS: Final = ("last_login", "otp_last_step", "otp_failures", "otp_retry_at")
_WEBHOOK_TARGET: Final = _take(
    "url", "sealed_url", "url_key_id", "sealed_secret", "key_id", "sealed_credential", "credential_key_id"
)
_IDENTITY_CHECKS: Final = ("key_id", "sealed_grant", "attempted_at", "checked_at", "problem", "unconfirmed_since")

SUBJECTS: Final = (
    _machines(models.Region, Aspect(Rule.COUNTER, ("next_store_number",))),
    _machines(models.Cell),
    _machines(models.Node, _follow("state", "is_scaled_down")),
    _machines(models.Store, _follow("state", "left_with_node"), _follow("read_only")),
    _machines(models.ClusterMember, _follow("role", "removed_at"), _follow("public_key", "node_id")),
    Subject(models.ClusterToken, (Aspect(Rule.END, ("used_by_id",)),), ("digest",), ignored=("cluster",)),
    # The promoted region may have given a tenant data, or used an encryption key.
    Subject(models.Tenant, (_ENABLED, Aspect(Rule.SUBSET, ("regions",))), deleted=Fate.DISABLE, disabled=_OFF),
    Subject(
        models.EncryptionKey,
        (Aspect(Rule.SWITCH, ("enabled",)),),
        deleted=Fate.DISABLE,
        disabled={"enabled": False, "released_in": []},
        ignored=("released_in",),
    ),
    Subject(models.App, (_ENABLED, _take("boundary_id"), _take("name", "path"), _take("tags")), disabled=_OFF),
    Subject(models.Credential, (_ENABLED, _SECRET, _take("policy", "minio_policy", "expires_at")), disabled=_OFF),
    Subject(
        models.RevokedSecret, key=("subject", "audit_entry_id", "fingerprint"), deleted=Fate.LIST, created=Fate.ADOPT
    ),
    Subject(models.AdminUser, _USER, disabled={"is_active": False, "suspended": False}, ignored=_SIGN_INS),
    Subject(
        models.ExternalIdentity,
        (_GENERATION, _follow("ended_by")),
        ("digest",),
        deleted=Fate.LIST,
        created=Fate.ADOPT,
        ignored=_IDENTITY_CHECKS,
    ),
    Subject(
        models.IamRole,
        (Aspect(Rule.POLICY, ("trust_policy",)), _take("boundary_id"), _take("tags"), _follow("max_session_seconds")),
    ),
    Subject(models.IamGroup),
    Subject(models.OpenIdProvider, (_take("client_ids", "thumbprints"),), ignored=("admitted_strangers",)),
    Subject(models.Grant, key=("app_id", "action", "resource")),
    Subject(models.IamInlinePolicy, (_TEXT,), ("app_id", "group_id", "role_id", "name"), created=Fate.DENY),
    Subject(links.IamGroupMember, key=("app_id", "group_id"), created=Fate.DENY),
    Subject(links.IamAppPolicy, key=("app_id", "policy_id"), created=Fate.DENY),
    Subject(links.IamGroupPolicy, key=("group_id", "policy_id"), created=Fate.DENY),
    Subject(links.IamRolePolicy, key=("role_id", "policy_id"), created=Fate.DENY),
    Subject(models.IamPolicy, (_TEXT,), ignored=("default_version", "last_version", "updated_at"), extra=_DEFAULT_TEXT),
    Subject(models.Webhook, (_ENABLED, _WEBHOOK_TARGET), disabled=_OFF, ignored=_OUTCOME),
    Subject(
        models.Remote,
        (_take("url", "region", "access_key", "sealed_secret", "key_id"),),
        disabled={"paused": True},
        ignored=_OUTCOME,
    ),
    Subject(
        models.Bucket,
        (Aspect(Rule.SWITCH, ("public_read",)),),
        deleted=Fate.LIST,
        ignored=("state", "generation", "assessed_generation", "assessed_public", "had_public_objects", "term"),
    ),
    Subject(models.BucketStandby, deleted=Fate.LIST),
    Subject(models.BucketDocument, (_take("text"),), ("bucket_id", "kind", "name"), ignored=("changed_at",)),
    Subject(
        models.BucketAccess,
        (_take("level"), _take("invitation_hash", "invitation_expires_at")),
        ("bucket_id", "folder", "app_id", "provider_group", "invitee"),
    ),
    Subject(
        models.BackupSchedule,
        deleted=Fate.LIST,
        ignored=("verified_at", "due_at", "last_backup", "last_error", "failures"),
    ),
    Subject(models.RelationSchema, (_follow("text"),), ("tenant_id",), deleted=Fate.LIST, ignored=("changed_at",)),
    Subject(
        models.Relation,
        (_take("caveat", "context", "expires"),),
        ("tenant_id", "object_type", "object_id", "relation", "subject_type", "subject_id", "subject_relation"),
        ignored=("written",),
    ),
)
"""The tables in the order of the merge, in which a row follows those that it needs."""

NOT_COMPARED: Final = (
    models.AppliedDeactivation, models.AppliedFile, models.AuditEntry, models.BackupFolder, models.DefaultBucketName,
    models.DeletedName, models.DeploymentState, models.EncryptionKeyVersion, models.FormerRegion,
    models.IamPolicyVersion, models.ImportEntry, models.ImportRecord, models.Lease, models.PendingRewrite,
    models.PromotedRow, models.Promotion, models.SecretRotation, models.TenantPurge,
    models.UnidentifiedRevocation, models.DailyUsage, models.UsageLedger,
)  # fmt: skip
"""The other tables of a copy. They record what has happened, or are merged with their owners or by the nodes."""
