"""Defines the bucket settings tabs, with the label of each field and its path in the S3 document."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from xml.etree.ElementTree import Element

from control.bucket_settings.fields import RuleGroup, SettingField, SettingKind, SettingsTab
from control.bucket_settings.policies import read_policy, write_policy
from control.bucket_settings.quotas import read_quota, write_quota

_STATUS: Final = {"Enabled": "on", "Disabled": "off"}
_PROTOCOLS: Final = {"": "that of the request", "https": "https", "http": "http"}

VERSIONING: Final = SettingsTab(
    name="versioning",
    title="Versioning",
    about="With versioning, objects that are overwritten or deleted can be restored. Old versions take space until a "
    "lifecycle rule or a person deletes them.",
    parameter="versioning",
    empty="<VersioningConfiguration/>",
    removable=False,
    fields=(
        SettingField(
            "status",
            "Versioning is",
            ("Status",),
            SettingKind.CHOICE,
            {"Enabled": "on: every version is kept", "Suspended": "suspended: new objects replace each other"},
            unset="off",
        ),
    ),
)

LIFECYCLE: Final = SettingsTab(
    name="lifecycle",
    title="Lifecycle",
    about="Rules that delete objects, old versions and abandoned uploads after some days. They are carried out daily.",
    parameter="lifecycle",
    empty="<LifecycleConfiguration/>",
    example="<LifecycleConfiguration><Rule><Filter><Prefix>logs/</Prefix></Filter><Status>Enabled</Status>"
    "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>",
    rules=RuleGroup(
        noun="rule",
        tags=("Rule",),
        new="<LifecycleConfiguration><Rule><ID/><Filter><Prefix/></Filter><Status>Enabled</Status></Rule>"
        "</LifecycleConfiguration>",
        fields=(
            SettingField("id", "Name", ("ID",), help="Empty: one is made up."),
            SettingField("status", "Rule is", ("Status",), SettingKind.CHOICE, _STATUS),
            SettingField(
                "prefix",
                "Objects whose names begin with",
                ("Filter/Prefix", "Filter/And/Prefix", "Prefix"),
                kept=True,
                help="For example logs/. Empty: all objects.",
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
                "but keep the newest (number)",
                ("NoncurrentVersionExpiration/NewerNoncurrentVersions",),
                SettingKind.NUMBER,
            ),
            SettingField(
                "abort-days",
                "Abort unfinished uploads after (days)",
                ("AbortIncompleteMultipartUpload/DaysAfterInitiation",),
                SettingKind.NUMBER,
            ),
            SettingField(
                "expired-marker",
                "Remove delete markers without versions",
                ("Expiration/ExpiredObjectDeleteMarker",),
                SettingKind.CHOICE,
                {"": "no", "true": "yes"},
                help="Not together with deleting objects after days.",
            ),
        ),
    ),
)

CORS: Final = SettingsTab(
    name="cors",
    title="CORS",
    about="Which web pages may read or write objects from a browser. Pages of the store's own address need no rule.",
    parameter="cors",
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
                help="One on a line: https://www.example.com, https://*.example.com, or * for all.",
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
                help="That the page's scripts may send, one on a line. * for all; uploads need it.",
            ),
            SettingField(
                "exposed",
                "Response headers",
                ("ExposeHeader",),
                SettingKind.LINES,
                help="That its scripts may read, one on a line: ETag for uploads in parts.",
            ),
            SettingField("age", "Browsers remember it for (seconds)", ("MaxAgeSeconds",), SettingKind.NUMBER),
            SettingField("id", "Name", ("ID",)),
        ),
    ),
)

POLICY: Final = SettingsTab(
    name="policy",
    title="Policy",
    about="Statements that allow or deny actions in this bucket, also to other tenants and to everybody. A Deny always "
    "wins. What apps of the bucket's tenant may do by their grants needs no statement.",
    parameter="policy",
    empty='{"Version": "2012-10-17"}',
    example='{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", '
    '"Resource": "arn:aws:s3:::BUCKET/*"}]}',
    read=read_policy,
    write=write_policy,
    rules=RuleGroup(
        noun="statement",
        tags=("Statement",),
        new='{"Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "s3:GetObject", '
        '"Resource": "arn:aws:s3:::{bucket}/*"}]}',
        fields=(
            SettingField("sid", "Name", ("Sid",), help="Letters and digits."),
            SettingField("effect", "Effect", ("Effect",), SettingKind.CHOICE, {"Allow": "Allow", "Deny": "Deny"}),
            SettingField(
                "principals",
                "Who",
                ("Principal/AWS",),
                SettingKind.LINES,
                help="One on a line: * for everybody, a tenant's name for all of it, or an ARN such as "
                "arn:aws:iam::TENANT:user/APP.",
            ),
            SettingField(
                "actions",
                "May do",
                ("Action",),
                SettingKind.LINES,
                help="One on a line: s3:GetObject reads, s3:PutObject writes, s3:ListBucket lists; s3:* is everything.",
            ),
            SettingField(
                "resources",
                "With",
                ("Resource",),
                SettingKind.LINES,
                help="One on a line: arn:aws:s3:::BUCKET is the bucket itself, arn:aws:s3:::BUCKET/* its objects.",
            ),
        ),
    ),
)

OBJECT_LOCK: Final = SettingsTab(
    name="object-lock",
    title="Object lock",
    about="With object lock, versions can be protected against deletion until a date. It needs versioning, and cannot "
    "be switched off again.",
    parameter="object-lock",
    empty="<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    removable=False,
    switch="Enable object lock",
    fields=(
        SettingField(
            "mode",
            "New versions are protected",
            ("Rule/DefaultRetention/Mode",),
            SettingKind.CHOICE,
            {
                "": "only where the upload says so",
                "GOVERNANCE": "GOVERNANCE: people with a special permission can lift it",
                "COMPLIANCE": "COMPLIANCE: nobody can lift it",
            },
        ),
        SettingField("days", "for (days)", ("Rule/DefaultRetention/Days",), SettingKind.NUMBER),
        SettingField("years", "or for (years)", ("Rule/DefaultRetention/Years",), SettingKind.NUMBER),
    ),
)

EVENTS: Final = SettingsTab(
    name="events",
    title="Events",
    about="Webhooks that are told when objects are created, deleted or changed.",
    parameter="notification",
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
                help="Its ARN.",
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
            SettingField("prefix", "Names begin with", ("Filter/S3Key/FilterRule[Name=prefix]/Value",)),
            SettingField(
                "suffix", "Names end with", ("Filter/S3Key/FilterRule[Name=suffix]/Value",), help="For example .jpg"
            ),
            SettingField("id", "Name", ("Id",), help="Empty: one is made up."),
        ),
    ),
)

ENCRYPTION: Final = SettingsTab(
    name="encryption",
    title="Encryption",
    about="How new objects are encrypted where the upload does not say it.",
    parameter="encryption",
    empty="<ServerSideEncryptionConfiguration/>",
    fields=(
        SettingField(
            "algorithm",
            "With",
            ("Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm",),
            SettingKind.CHOICE,
            {"AES256": "the server's key (SSE-S3)", "aws:kms": "an encryption key of the tenant (SSE-KMS)"},
        ),
        SettingField(
            "key",
            "Encryption key",
            ("Rule/ApplyServerSideEncryptionByDefault/KMSMasterKeyID",),
            suggests="keys",
            help="Only for SSE-KMS: its name, as alias/NAME, or its id.",
        ),
        SettingField(
            "blocked",
            "Keys that clients bring (SSE-C)",
            ("Rule/BlockedEncryptionTypes/EncryptionType",),
            SettingKind.CHOICE,
            {"": "are allowed", "SSE-C": "are refused"},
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
    about="Serves the bucket as a website, where the deployment has a domain for websites. Its objects must be public.",
    parameter="website",
    empty="<WebsiteConfiguration/>",
    example="<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>",
    tidy=_normalize_website,
    fields=(
        SettingField("index", "Index page", ("IndexDocument/Suffix",), help="For example index.html"),
        SettingField("error", "Error page", ("ErrorDocument/Key",), help="For example 404.html"),
        SettingField(
            "host",
            "Or redirect everything to the host",
            ("RedirectAllRequestsTo/HostName",),
            help="Leave the other fields empty then.",
        ),
        SettingField("protocol", "Protocol", ("RedirectAllRequestsTo/Protocol",), SettingKind.CHOICE, _PROTOCOLS),
    ),
    rules=RuleGroup(
        noun="redirect",
        tags=("RoutingRule",),
        parent="RoutingRules",
        new="<WebsiteConfiguration><RoutingRules><RoutingRule/></RoutingRules></WebsiteConfiguration>",
        fields=(
            SettingField("prefix", "Paths that begin with", ("Condition/KeyPrefixEquals",)),
            SettingField(
                "status",
                "Or requests that fail with",
                ("Condition/HttpErrorCodeReturnedEquals",),
                SettingKind.NUMBER,
                help="An error such as 404.",
            ),
            SettingField("new-prefix", "Replace that beginning with", ("Redirect/ReplaceKeyPrefixWith",)),
            SettingField("key", "Or replace the whole path with", ("Redirect/ReplaceKeyWith",)),
            SettingField("host", "Host", ("Redirect/HostName",), help="Empty: the same."),
            SettingField("protocol", "Protocol", ("Redirect/Protocol",), SettingKind.CHOICE, _PROTOCOLS),
            SettingField(
                "code", "Status code", ("Redirect/HttpRedirectCode",), SettingKind.NUMBER, help="301 where it is empty."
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
    about="Writes an access log of every request into another bucket of the tenant, some minutes later.",
    parameter="logging",
    empty="<BucketLoggingStatus/>",
    removable=False,
    tidy=_normalize_logging,
    fields=(
        SettingField(
            "target",
            "Log into the bucket",
            ("LoggingEnabled/TargetBucket",),
            suggests="buckets",
            help="Empty: no log is written.",
        ),
        SettingField("prefix", "Names of logs begin with", ("LoggingEnabled/TargetPrefix",), kept=True),
        SettingField(
            "folders",
            "Folders",
            ("LoggingEnabled/TargetObjectKeyFormat/PartitionedPrefix/PartitionDateSource",),
            SettingKind.CHOICE,
            {"": "none", "EventTime": "by the day of the requests", "DeliveryTime": "by the day of the log"},
        ),
    ),
)

QUOTA: Final = SettingsTab(
    name="quota",
    title="Quota",
    about="What the bucket may hold. Writes beyond it are refused.",
    parameter="",
    empty="{}",
    removable=False,
    read=read_quota,
    write=write_quota,
    fields=(
        SettingField("bytes", "Size", ("quota_bytes",), help="For example 10GiB. Empty: unlimited."),
        SettingField(
            "objects", "Objects", ("quota_objects",), SettingKind.NUMBER, help="Versions and delete markers count, too."
        ),
    ),
)

REPLICATION: Final = SettingsTab(
    name="replication",
    title="Replication",
    about="Rules that copy new versions to other buckets.",
    parameter="replication",
    empty="<ReplicationConfiguration/>",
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
