"""The models of the global database, one module per resource. Only `control.services` writes to them."""

from __future__ import annotations

from control.models.admin_user import AdminUser, Role
from control.models.audit import AuditEntry
from control.models.backup_folder import BackupFolder
from control.models.backup_schedule import BackupSchedule
from control.models.bucket import Bucket, BucketPhase, BucketStandby, StandbyPhase
from control.models.bucket_access import AccessLevel, BucketAccess
from control.models.bucket_document import BucketDocument
from control.models.cache_entry import CacheEntry
from control.models.cell import Cell
from control.models.cluster_member import ClusterMember, ClusterToken, MemberRole
from control.models.credential import Credential
from control.models.encryption_key import EncryptionKey, EncryptionKeyVersion
from control.models.form_submission import FormSubmission
from control.models.grant import Grant
from control.models.iam.app import App
from control.models.iam.external_identity import ExternalIdentity
from control.models.iam.group import IamGroup
from control.models.iam.inline_policy import IamInlinePolicy
from control.models.iam.open_id_provider import OpenIdProvider
from control.models.iam.policy import IamPolicy, IamPolicyVersion
from control.models.iam.rest_token import RestToken, TokenScope
from control.models.iam.role import IamRole
from control.models.lease import Lease
from control.models.node import Node, NodeState
from control.models.outbox import OutboxEntry, OutboxKind
from control.models.promotion import PromotedRow, Promotion
from control.models.provisioning.applied_file import AppliedDeactivation, AppliedFile
from control.models.provisioning.import_record import ImportEntry, ImportRecord
from control.models.provisioning.revoked_secret import RevokedSecret, Successor, UnidentifiedRevocation
from control.models.provisioning.state import DefaultBucketName, DeploymentState, DisabledBy
from control.models.region import FormerRegion, QueuedChange, Region, RegionCopy
from control.models.relation import Relation, RelationChange, RelationSchema
from control.models.remote import Remote
from control.models.secret_rotation import SecretRotation
from control.models.store import Store
from control.models.task import Task
from control.models.tenant import DeletedName, PendingRewrite, PurgePhase, Tenant, TenantPurge
from control.models.usage import DailyUsage, UsageLedger
from control.models.webhook import Webhook

__all__ = [
    "AccessLevel",
    "AdminUser",
    "App",
    "AppliedDeactivation",
    "AppliedFile",
    "AuditEntry",
    "BackupFolder",
    "BackupSchedule",
    "Bucket",
    "BucketAccess",
    "BucketDocument",
    "BucketPhase",
    "BucketStandby",
    "CacheEntry",
    "Cell",
    "ClusterMember",
    "ClusterToken",
    "Credential",
    "DailyUsage",
    "DefaultBucketName",
    "DeletedName",
    "DeploymentState",
    "DisabledBy",
    "EncryptionKey",
    "EncryptionKeyVersion",
    "ExternalIdentity",
    "FormSubmission",
    "FormerRegion",
    "Grant",
    "IamGroup",
    "IamInlinePolicy",
    "IamPolicy",
    "IamPolicyVersion",
    "IamRole",
    "ImportEntry",
    "ImportRecord",
    "Lease",
    "MemberRole",
    "Node",
    "NodeState",
    "OpenIdProvider",
    "OutboxEntry",
    "OutboxKind",
    "PendingRewrite",
    "PromotedRow",
    "Promotion",
    "PurgePhase",
    "QueuedChange",
    "Region",
    "RegionCopy",
    "Relation",
    "RelationChange",
    "RelationSchema",
    "Remote",
    "RestToken",
    "RevokedSecret",
    "Role",
    "SecretRotation",
    "StandbyPhase",
    "Store",
    "Successor",
    "Task",
    "Tenant",
    "TenantPurge",
    "TokenScope",
    "UnidentifiedRevocation",
    "UsageLedger",
    "Webhook",
]
