"""Defines the bucket settings tabs, with the label of each field and its path in the S3 document."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from control.bucket_settings.fields import RuleGroup, SettingField, SettingKind, SettingsTab
from control.bucket_settings.policies import read_policy, write_policy
from control.bucket_settings.quotas import read_quota, write_quota
from control.bucket_settings.replication import assign_priorities, read_rules, write_rules

_STATUS: Final = {"Enabled": "Enabled", "Disabled": "Disabled"}
_SWITCH: Final = {"Disabled": "No", "Enabled": "Yes"}
_PROTOCOLS: Final = {"": "Same as the request", "https": "https", "http": "http"}

VERSIONING: Final = SettingsTab(
    name="versioning",
    title="Versioning",
    about="With versioning, objects that are overwritten or deleted can be restored. Old versions take space until a "
    "lifecycle rule or a user deletes them.",
    parameter="versioning",
    operation="PutBucketVersioning",
    empty="<VersioningConfiguration/>",
    removable=False,
    fields=(
        SettingField(
            "status",
            "Status",
            ("Status",),
            SettingKind.CHOICE,
            {"Enabled": "Enabled: keep every version", "Suspended": "Suspended: keep no new versions"},
            unset="Disabled",
        ),
    ),
)


def _require_transition_days(root: Element) -> None:
    """Make the gateway refuse a transition whose days were left empty. For a tier, it would otherwise assume 0."""
    for name, days in (("Transition", "Days"), ("NoncurrentVersionTransition", "NoncurrentDays")):
        for transition in root.iter(name):
            if transition.find(days) is None and transition.find("Date") is None:
                SubElement(transition, days)


LIFECYCLE: Final = SettingsTab(
    name="lifecycle",
    title="Lifecycle",
    about="Lifecycle rules delete objects, old versions and incomplete uploads after a number of days, or move "
    "objects to another storage class or a tier. New and changed rules are applied within an hour. "
    "Objects become due at midnight UTC.",
    parameter="lifecycle",
    operation="PutBucketLifecycleConfiguration",
    empty="<LifecycleConfiguration/>",
    tidy=_require_transition_days,
    example="<LifecycleConfiguration><Rule><Filter><Prefix>logs/</Prefix></Filter><Status>Enabled</Status>"
    "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>",
    rules=RuleGroup(
        noun="rule",
        tags=("Rule",),
        new="<LifecycleConfiguration><Rule><ID/><Filter><Prefix/></Filter><Status>Enabled</Status></Rule>"
        "</LifecycleConfiguration>",
        fields=(
            SettingField("id", "Name", ("ID",), help="Generated if left empty."),
            SettingField("status", "Status", ("Status",), SettingKind.CHOICE, _STATUS),
            SettingField(
                "prefix",
                "Prefix",
                ("Filter/Prefix", "Filter/And/Prefix", "Prefix"),
                kept=True,
                help="For example, logs/. Leave empty for all objects.",
            ),
            SettingField("days", "Delete objects after (days)", ("Expiration/Days",), SettingKind.NUMBER),
            SettingField(
                "noncurrent-days",
                "Delete old versions after (days)",
                ("NoncurrentVersionExpiration/NoncurrentDays",),
                SettingKind.NUMBER,
                help="Counted from when a newer version replaced them.",
            ),
            SettingField(
                "newer-versions",
                "Old versions to keep",
                ("NoncurrentVersionExpiration/NewerNoncurrentVersions",),
                SettingKind.NUMBER,
            ),
            SettingField(
                "abort-days",
                "Abort incomplete uploads after (days)",
                ("AbortIncompleteMultipartUpload/DaysAfterInitiation",),
                SettingKind.NUMBER,
            ),
            SettingField(
                "expired-marker",
                "Remove expired delete markers",
                ("Expiration/ExpiredObjectDeleteMarker",),
                SettingKind.CHOICE,
                {"": "No", "true": "Yes"},
                help="Cannot be combined with “Delete objects after”.",
            ),
            SettingField("transition-days", "Move objects after (days)", ("Transition/Days",), SettingKind.NUMBER),
            SettingField(
                "transition-class",
                "Move objects to",
                ("Transition/StorageClass",),
                suggests="classes",
                help="A storage class or a tier.",
            ),
            SettingField(
                "noncurrent-transition-days",
                "Move old versions after (days)",
                ("NoncurrentVersionTransition/NoncurrentDays",),
                SettingKind.NUMBER,
            ),
            SettingField(
                "noncurrent-transition-class",
                "Move old versions to",
                ("NoncurrentVersionTransition/StorageClass",),
                suggests="classes",
            ),
        ),
    ),
)

CORS: Final = SettingsTab(
    name="cors",
    title="CORS",
    about="CORS rules let web pages from other origins read or write this bucket's objects in a browser.",
    parameter="cors",
    operation="PutBucketCors",
    empty="<CORSConfiguration/>",
    example="<CORSConfiguration><CORSRule><AllowedOrigin>https://www.example.com</AllowedOrigin>"
    "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
    rules=RuleGroup(
        noun="rule",
        tags=("CORSRule",),
        new="<CORSConfiguration><CORSRule/></CORSConfiguration>",
        fields=(
            SettingField(
                "origins",
                "Origins",
                ("AllowedOrigin",),
                SettingKind.LINES,
                help="One per line: https://www.example.com, https://*.example.com, or * for all.",
            ),
            SettingField(
                "methods",
                "Methods",
                ("AllowedMethod",),
                SettingKind.CHOICES,
                {name: name for name in ("GET", "HEAD", "PUT", "POST", "DELETE")},
            ),
            SettingField(
                "headers",
                "Request headers",
                ("AllowedHeader",),
                SettingKind.LINES,
                help="Headers that scripts may send, one per line. Use * to allow all, for example for uploads.",
            ),
            SettingField(
                "exposed",
                "Response headers",
                ("ExposeHeader",),
                SettingKind.LINES,
                help="Headers that scripts may read, one per line. Multipart uploads need ETag.",
            ),
            SettingField("age", "Preflight cache time (seconds)", ("MaxAgeSeconds",), SettingKind.NUMBER),
            SettingField("id", "Name", ("ID",)),
        ),
    ),
)

POLICY: Final = SettingsTab(
    name="policy",
    title="Policy",
    about="The bucket policy allows or denies access for apps, other tenants and anonymous users. A Deny overrides "
    "every Allow. Apps that already have a grant need no statement.",
    parameter="policy",
    empty='{"Version": "2012-10-17"}',
    example='{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": '
    '{"AWS": "arn:aws:iam::TENANT:user/APP"}, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::BUCKET/*"}]}',
    read=read_policy,
    write=write_policy,
    rules=RuleGroup(
        noun="statement",
        tags=("Statement",),
        new='{"Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::{bucket}/*"}]}',
        fields=(
            SettingField("sid", "Name", ("Sid",), help="Letters and digits."),
            SettingField("effect", "Effect", ("Effect",), SettingKind.CHOICE, {"Allow": "Allow", "Deny": "Deny"}),
            SettingField(
                "principals",
                "Principals",
                ("Principal/AWS",),
                SettingKind.LINES,
                help="One per line: a tenant's name, or an ARN such as "
                "arn:aws:iam::TENANT:user/APP. Allowing * makes the bucket public.",
            ),
            SettingField(
                "actions",
                "Actions",
                ("Action",),
                SettingKind.LINES,
                help="One per line: s3:GetObject reads, s3:PutObject writes, s3:ListBucket lists; s3:* is everything.",
            ),
            SettingField(
                "resources",
                "Resources",
                ("Resource",),
                SettingKind.LINES,
                help="One per line: arn:aws:s3:::BUCKET is the bucket itself, arn:aws:s3:::BUCKET/* its objects.",
            ),
        ),
    ),
)

OBJECT_LOCK: Final = SettingsTab(
    name="object-lock",
    title="Object lock",
    about="With object lock, versions can be protected against deletion until a date. It needs versioning, and cannot "
    "be disabled later.",
    parameter="object-lock",
    operation="PutObjectLockConfiguration",
    empty="<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    removable=False,
    switch="Enable object lock",
    fields=(
        SettingField(
            "mode",
            "Default retention",
            ("Rule/DefaultRetention/Mode",),
            SettingKind.CHOICE,
            {
                "": "None",
                "GOVERNANCE": "Governance: privileged users can override it",
                "COMPLIANCE": "Compliance: nobody can override it",
            },
        ),
        SettingField("days", "Period in days", ("Rule/DefaultRetention/Days",), SettingKind.NUMBER),
        SettingField("years", "Or period in years", ("Rule/DefaultRetention/Years",), SettingKind.NUMBER),
    ),
)

EVENTS: Final = SettingsTab(
    name="events",
    title="Events",
    about="Event notifications call a webhook when objects are created, deleted or changed.",
    parameter="notification",
    operation="PutBucketNotificationConfiguration",
    empty="<NotificationConfiguration/>",
    removable=False,
    rules=RuleGroup(
        noun="notification",
        tags=("TopicConfiguration", "QueueConfiguration", "CloudFunctionConfiguration"),
        new="<NotificationConfiguration><TopicConfiguration/></NotificationConfiguration>",
        fields=(
            SettingField(
                "webhook",
                "Webhook",
                ("Topic", "Queue", "CloudFunction"),
                suggests="webhooks",
                required=True,
                help="The webhook's name or ARN.",
            ),
            SettingField(
                "events",
                "Events",
                ("Event",),
                SettingKind.CHOICES,
                {
                    "s3:ObjectCreated:*": "created or overwritten",
                    "s3:ObjectRemoved:*": "deleted",
                    "s3:ObjectTagging:*": "tags changed",
                    "s3:ObjectAcl:Put": "ACL changed",
                    "s3:ObjectRestore:*": "restored from an archive",
                    "s3:LifecycleExpiration:*": "deleted by a lifecycle rule",
                    "s3:LifecycleTransition": "archived by a lifecycle rule",
                },
            ),
            SettingField("prefix", "Prefix", ("Filter/S3Key/FilterRule[Name=prefix]/Value",)),
            SettingField("suffix", "Suffix", ("Filter/S3Key/FilterRule[Name=suffix]/Value",), help="For example .jpg"),
            SettingField("id", "Name", ("Id",), help="Generated if left empty."),
        ),
    ),
)

ENCRYPTION: Final = SettingsTab(
    name="encryption",
    title="Encryption",
    about="Default encryption applies to new objects whose upload does not specify an encryption method.",
    parameter="encryption",
    operation="PutBucketEncryption",
    empty="<ServerSideEncryptionConfiguration/>",
    fields=(
        SettingField(
            "algorithm",
            "Method",
            ("Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm",),
            SettingKind.CHOICE,
            {"AES256": "Server key (SSE-S3)", "aws:kms": "Named encryption key (SSE-KMS)"},
        ),
        SettingField(
            "key",
            "Encryption key",
            ("Rule/ApplyServerSideEncryptionByDefault/KMSMasterKeyID",),
            suggests="keys",
            help="For SSE-KMS only. Enter alias/NAME or the key's ID.",
        ),
        SettingField(
            "blocked",
            "Customer-provided keys (SSE-C)",
            ("Rule/BlockedEncryptionTypes/EncryptionType",),
            SettingKind.CHOICE,
            {"": "Allowed", "SSE-C": "Blocked"},
        ),
    ),
)


def _normalize_website(root: Element) -> None:
    """Remove `RedirectAllRequestsTo` if it has no host name, because a protocol alone is meaningless."""
    redirect_all = root.find("RedirectAllRequestsTo")
    if redirect_all is not None and redirect_all.find("HostName") is None:
        root.remove(redirect_all)


WEBSITE: Final = SettingsTab(
    name="website",
    title="Website",
    about="Serve the bucket as a static website. This requires a website domain and public objects.",
    parameter="website",
    operation="PutBucketWebsite",
    empty="<WebsiteConfiguration/>",
    example="<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>",
    tidy=_normalize_website,
    fields=(
        SettingField("index", "Index page", ("IndexDocument/Suffix",), help="For example index.html"),
        SettingField("error", "Error page", ("ErrorDocument/Key",), help="For example 404.html"),
        SettingField(
            "host",
            "Or redirect all requests to",
            ("RedirectAllRequestsTo/HostName",),
            help="A host name. If you set it, leave the index and error pages empty.",
        ),
        SettingField("protocol", "Protocol", ("RedirectAllRequestsTo/Protocol",), SettingKind.CHOICE, _PROTOCOLS),
    ),
    rules=RuleGroup(
        noun="redirect",
        tags=("RoutingRule",),
        parent="RoutingRules",
        new="<WebsiteConfiguration><RoutingRules><RoutingRule/></RoutingRules></WebsiteConfiguration>",
        fields=(
            SettingField("prefix", "Match prefix", ("Condition/KeyPrefixEquals",)),
            SettingField(
                "status",
                "Match error status",
                ("Condition/HttpErrorCodeReturnedEquals",),
                SettingKind.NUMBER,
                help="For example, 404.",
            ),
            SettingField("new-prefix", "Replace the prefix with", ("Redirect/ReplaceKeyPrefixWith",)),
            SettingField("key", "Or replace the whole path with", ("Redirect/ReplaceKeyWith",)),
            SettingField("host", "Host", ("Redirect/HostName",), help="Leave empty to keep the host."),
            SettingField("protocol", "Protocol", ("Redirect/Protocol",), SettingKind.CHOICE, _PROTOCOLS),
            SettingField(
                "code", "Status code", ("Redirect/HttpRedirectCode",), SettingKind.NUMBER, help="The default is 301."
            ),
        ),
    ),
)


def _normalize_logging(root: Element) -> None:
    """Normalize a logging configuration.

    S3 requires a prefix, even an empty one, and allows only one key format. Without a target bucket, logging is
    disabled.
    """
    enabled = root.find("LoggingEnabled")
    if enabled is None:
        return
    if enabled.find("TargetBucket") is None:
        root.remove(enabled)
        return
    if enabled.find("TargetPrefix") is None:
        enabled.append(Element("TargetPrefix"))
    key_format = enabled.find("TargetObjectKeyFormat")
    simple = None if key_format is None else key_format.find("SimplePrefix")
    if key_format is not None and simple is not None and key_format.find("PartitionedPrefix") is not None:
        key_format.remove(simple)


LOGGING: Final = SettingsTab(
    name="logging",
    title="Logging",
    about="Access logs record every request. They are delivered to a bucket of the same tenant within minutes.",
    parameter="logging",
    operation="PutBucketLogging",
    empty="<BucketLoggingStatus/>",
    removable=False,
    tidy=_normalize_logging,
    fields=(
        SettingField(
            "target",
            "Target bucket",
            ("LoggingEnabled/TargetBucket",),
            suggests="buckets",
            help="Leave empty to disable logging.",
        ),
        SettingField("prefix", "Target prefix", ("LoggingEnabled/TargetPrefix",), kept=True),
        SettingField(
            "folders",
            "Folders",
            ("LoggingEnabled/TargetObjectKeyFormat/PartitionedPrefix/PartitionDateSource",),
            SettingKind.CHOICE,
            {"": "None", "EventTime": "By request date", "DeliveryTime": "By delivery date"},
        ),
    ),
)

QUOTA: Final = SettingsTab(
    name="quota",
    title="Quota",
    about="A quota limits the bucket's size. Writes that would exceed it are rejected.",
    parameter="",
    empty="{}",
    removable=False,
    read=read_quota,
    write=write_quota,
    fields=(
        SettingField("bytes", "Size", ("quota_bytes",), help="For example, 10GiB. Leave empty for no limit."),
        SettingField(
            "objects",
            "Objects",
            ("quota_objects",),
            SettingKind.NUMBER,
            help="Includes old versions and delete markers.",
        ),
    ),
)

REPLICATION: Final = SettingsTab(
    name="replication",
    title="Replication",
    about="Replication rules copy new versions to another bucket of this tenant in any region, or to a bucket at a "
    "remote. Versioning must be enabled. Rules that you save here stop if you lose access.",
    parameter="replication",
    operation="PutBucketReplication",
    empty="<ReplicationConfiguration><Role/></ReplicationConfiguration>",
    read=read_rules,
    write=write_rules,
    tidy=assign_priorities,
    rules=RuleGroup(
        noun="rule",
        tags=("Rule",),
        new="<ReplicationConfiguration><Rule><Status>Enabled</Status><Filter><Prefix/></Filter>"
        "<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"
        "<ExistingObjectReplication><Status>Disabled</Status></ExistingObjectReplication>"
        "</Rule></ReplicationConfiguration>",
        fields=(
            SettingField(
                "remote",
                "Replicate to",
                ("Destination/Remote",),
                SettingKind.CHOICE,
                {"": "A bucket of this tenant, in any region"},
                suggests="remotes",
            ),
            SettingField(
                "bucket",
                "Destination bucket",
                ("Destination/Bucket",),
                suggests="buckets",
                required=True,
                help="The name of an existing bucket.",
            ),
            SettingField(
                "prefix",
                "Prefix",
                ("Filter/Prefix", "Filter/And/Prefix", "Prefix"),
                kept=True,
                help="For example, reports/. Leave empty for all objects.",
            ),
            SettingField(
                "existing",
                "Copy existing objects",
                ("ExistingObjectReplication/Status",),
                SettingKind.CHOICE,
                _SWITCH,
            ),
            SettingField(
                "markers",
                "Replicate deletions",
                ("DeleteMarkerReplication/Status",),
                SettingKind.CHOICE,
                _SWITCH,
                unset="Default",
                help="Copies delete markers. Old versions stay in the destination.",
            ),
            SettingField("status", "Status", ("Status",), SettingKind.CHOICE, _STATUS),
            SettingField("id", "Name", ("ID",), help="Generated if left empty."),
            SettingField(
                "priority",
                "Priority",
                ("Priority",),
                SettingKind.NUMBER,
                help="Among rules for one destination, the highest applies. Assigned if left empty.",
            ),
        ),
    ),
)

TABS: Final[Mapping[str, SettingsTab]] = {
    tab.name: tab
    for tab in (
        VERSIONING,
        LIFECYCLE,
        CORS,
        POLICY,
        OBJECT_LOCK,
        EVENTS,
        ENCRYPTION,
        WEBSITE,
        LOGGING,
        QUOTA,
        REPLICATION,
    )
}
