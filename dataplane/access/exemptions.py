"""The complete table of internal work that is exempt from an object access rule, with a reason for each entry.

All other access paths obey every rule. A test checks every path against every rule and this table, and compares
`modules` with the import contract for engine writes. The manual includes the table.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass
from typing import Final


class AccessRule(enum.StrEnum):
    """A rule that governs object access. The values are the names used in the manual."""

    DENY = "Deny"
    GRANTS = "grants and identity policies"
    TENANT = "tenant isolation"
    BUCKET_ID = "bucket identity"
    PUBLIC_ACCESS_BLOCK = "public access block"
    LOCK = "object lock"
    QUOTA = "quota"
    DEFAULT_ENCRYPTION = "default encryption"
    RESERVED_KEYS = "reserved keys"
    ACCESS_LOG = "access log"


class ExemptWork(enum.StrEnum):
    """A kind of work that can be exempt from a rule. The values are the names used in the manual."""

    LOG_DELIVERY = "delivery of access logs"
    REPLICA_WRITES = "writing replicas without a remote"
    STANDBY = "a bucket's standby"
    PURGE = "the purge of a tenant"
    LIFECYCLE = "lifecycle rules"
    ABANDONED_UPLOADS = "removal of abandoned uploads"
    NOTIFICATIONS = "event notifications"
    INDEXING = "building text and vector indexes"
    EARLIER_UPLOAD = "completing an upload that began earlier"
    PERSONALDB_ENTRIES = "PersonalDB entries"
    IMPORT = "an import"
    BACKUP = "backups and metadata snapshots"
    RESTORE = "a full restore, and `anvil recover`"
    BUCKET_RESTORE = "`backup restore --bucket`"


@dataclass(frozen=True, slots=True)
class Exemption:
    work: ExemptWork
    rules: tuple[AccessRule, ...]
    reason: str
    modules: tuple[str, ...] = ()
    """The modules that change versions or uploads for this work without passing the gateway."""


_PRINCIPAL: Final = (AccessRule.DENY, AccessRule.GRANTS, AccessRule.TENANT)

EXEMPTIONS: Final = (
    Exemption(
        ExemptWork.LOG_DELIVERY,
        (AccessRule.GRANTS,),
        "As on AWS, the logging service is the principal, and the target bucket's policy or ACL must allow it. An "
        "audit trail must not stop when the person who set it up leaves.",
    ),
    Exemption(
        ExemptWork.LOG_DELIVERY,
        (AccessRule.BUCKET_ID,),
        "As on AWS, delivery resumes if the source's own tenant creates the target again. A target in another tenant "
        "is bound by its id.",
    ),
    Exemption(
        ExemptWork.LOG_DELIVERY,
        (AccessRule.QUOTA,),
        "Otherwise anyone who can fill the quota could switch logging off. Log objects still count towards the quota.",
    ),
    Exemption(ExemptWork.LOG_DELIVERY, (AccessRule.ACCESS_LOG,), "Each delivery would cause the next one."),
    Exemption(
        ExemptWork.REPLICA_WRITES,
        (AccessRule.DENY,),
        "As on AWS, a Deny of `s3:PutObject` or `s3:DeleteObject` for everybody makes a bucket of replicas read-only. "
        "To stop replicas, it must name `s3:ReplicateObject` or `s3:ReplicateDelete`, or single out the rule's author.",
    ),
    Exemption(
        ExemptWork.STANDBY,
        (
            *_PRINCIPAL,
            AccessRule.PUBLIC_ACCESS_BLOCK,
            AccessRule.LOCK,
            AccessRule.QUOTA,
            AccessRule.DEFAULT_ENCRYPTION,
            AccessRule.ACCESS_LOG,
        ),
        "The operator orders it, and it repeats changes that the other region has checked. The bucket keeps its locked "
        "versions when a standby is removed.",
        ("dataplane.standby",),
    ),
    Exemption(
        ExemptWork.PURGE,
        (*_PRINCIPAL, AccessRule.ACCESS_LOG),
        "The operator orders it for a disabled tenant, and it is audited. Any retention or legal hold prevents it.",
    ),
    Exemption(
        ExemptWork.LIFECYCLE,
        (*_PRINCIPAL, AccessRule.ACCESS_LOG),
        "As on AWS, the rules belong to the bucket and no policy stops them. Putting them needs `bucket:write` and is "
        "audited. Watches and notifications report what they delete.",
        ("anvil_site.node.features.buckets.lifecycle", "dataplane.jobs.cleanup.lifecycle"),
    ),
    Exemption(
        ExemptWork.ABANDONED_UPLOADS,
        (*_PRINCIPAL, AccessRule.ACCESS_LOG),
        "The operator orders it with `ABANDONED_UPLOAD_SECONDS`. It removes only parts that never became an object.",
        ("anvil_site.roles.steward", "dataplane.jobs.cleanup.abandoned_uploads", "dataplane.jobs.steward_jobs"),
    ),
    Exemption(
        ExemptWork.NOTIFICATIONS,
        (*_PRINCIPAL, AccessRule.ACCESS_LOG),
        "As on AWS, the configuration belongs to the bucket. Events carry no contents, and they go only to webhooks "
        "that an administrator has created for the bucket's tenant. MinIO's format includes user metadata.",
    ),
    Exemption(
        ExemptWork.INDEXING,
        (*_PRINCIPAL, AccessRule.ACCESS_LOG),
        "An index belongs to its bucket and shows nothing by itself. Each search checks each hit against the rights "
        "of its caller.",
    ),
    Exemption(
        ExemptWork.EARLIER_UPLOAD,
        (AccessRule.PUBLIC_ACCESS_BLOCK, AccessRule.DEFAULT_ENCRYPTION),
        "As on AWS, an upload keeps the encryption and the ACL that it began with. `IgnorePublicAcls` still applies.",
    ),
    Exemption(
        ExemptWork.PERSONALDB_ENTRIES,
        (AccessRule.LOCK, AccessRule.DEFAULT_ENCRYPTION),
        "Groups and their small entries are database rows, not objects. Large entries and projections are objects.",
    ),
    Exemption(
        ExemptWork.IMPORT,
        (AccessRule.LOCK,),
        "An imported version gets no default retention, because it keeps the retention that it had. This needs "
        "`s3:PutBucketObjectLockConfiguration`, whose holder could remove the default anyway.",
    ),
    Exemption(
        ExemptWork.BACKUP,
        (*_PRINCIPAL, AccessRule.ACCESS_LOG),
        "The operator orders them and holds the server key. They copy encrypted bytes and change no object.",
    ),
    Exemption(
        ExemptWork.RESTORE,
        (
            *_PRINCIPAL,
            AccessRule.PUBLIC_ACCESS_BLOCK,
            AccessRule.QUOTA,
            AccessRule.DEFAULT_ENCRYPTION,
            AccessRule.ACCESS_LOG,
        ),
        "The operator replaces the tables of an empty cluster, rules included, with an earlier state. The audit trail "
        "records it.",
    ),
    Exemption(
        ExemptWork.BUCKET_RESTORE,
        (AccessRule.DENY, AccessRule.GRANTS, AccessRule.ACCESS_LOG),
        "The operator has no IAM identity. Versions must keep their ids, dates and ciphertext, which PutObject cannot "
        "do, so the command applies the other rules itself. The audit trail records it.",
        ("anvil_durability.backup.bucket",),
    ),
)
