"""Defines the bucket settings tabs, with the label of each field and its path in the S3 document."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from xml.etree.ElementTree import Element

from control.bucket_settings.fields import Field, Kind, Rules, Tab
from control.bucket_settings.policies import read_policy, write_policy
from control.bucket_settings.quotas import read_quota, write_quota

_STATUS: Final = {"Enabled": "on", "Disabled": "off"}
_PROTOCOLS: Final = {"": "that of the request", "https": "https", "http": "http"}

VERSIONING: Final = Tab(
    name="versioning",
    title="Versioning",
    about="With versioning, objects that are overwritten or deleted can be restored. Old versions take space until a "
    "lifecycle rule or a person deletes them.",
    parameter="versioning",
    empty="<VersioningConfiguration/>",
    removable=False,
    fields=(
        Field(
            "status",
            "Versioning is",
            ("Status",),
            Kind.CHOICE,
            {"Enabled": "on: every version is kept", "Suspended": "suspended: new objects replace each other"},
            unset="off",
        ),
    ),
)

LIFECYCLE: Final = Tab(
    name="lifecycle",
    title="Lifecycle",
    about="Rules that delete objects, old versions and abandoned uploads after some days. They are carried out daily.",
    parameter="lifecycle",
    empty="<LifecycleConfiguration/>",
    example="<LifecycleConfiguration><Rule><Filter><Prefix>logs/</Prefix></Filter><Status>Enabled</Status>"
    "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>",
    rules=Rules(
        noun="rule",
        tags=("Rule",),
        new="<LifecycleConfiguration><Rule><ID/><Filter><Prefix/></Filter><Status>Enabled</Status></Rule>"
        "</LifecycleConfiguration>",
        fields=(
            Field("id", "Name", ("ID",), help="Empty: one is made up."),
            Field("status", "Rule is", ("Status",), Kind.CHOICE, _STATUS),
            Field(
                "prefix",
                "Objects whose names begin with",
                ("Filter/Prefix", "Filter/And/Prefix", "Prefix"),
                kept=True,
                help="For example logs/. Empty: all objects.",
            ),
            Field("days", "Delete objects after (days)", ("Expiration/Days",), Kind.NUMBER),
            Field(
                "noncurrent-days",
                "Delete old versions after (days)",
                ("NoncurrentVersionExpiration/NoncurrentDays",),
                Kind.NUMBER,
                help="Counted from when a newer version replaced them.",
            ),
            Field(
                "newer-versions",
                "but keep the newest (number)",
                ("NoncurrentVersionExpiration/NewerNoncurrentVersions",),
                Kind.NUMBER,
            ),
            Field(
                "abort-days",
                "Abort unfinished uploads after (days)",
                ("AbortIncompleteMultipartUpload/DaysAfterInitiation",),
                Kind.NUMBER,
            ),
            Field(
                "expired-marker",
                "Remove delete markers without versions",
                ("Expiration/ExpiredObjectDeleteMarker",),
                Kind.CHOICE,
                {"": "no", "true": "yes"},
                help="Not together with deleting objects after days.",
            ),
        ),
    ),
)

CORS: Final = Tab(
    name="cors",
    title="CORS",
    about="Which web pages may read or write objects from a browser. Pages of the store's own address need no rule.",
    parameter="cors",
    empty="<CORSConfiguration/>",
    example="<CORSConfiguration><CORSRule><AllowedOrigin>https://www.example.com</AllowedOrigin>"
    "<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
    rules=Rules(
        noun="rule",
        tags=("CORSRule",),
        new="<CORSConfiguration><CORSRule/></CORSConfiguration>",
        fields=(
            Field(
                "origins",
                "Origins",
                ("AllowedOrigin",),
                Kind.LINES,
                help="One on a line: https://www.example.com, https://*.example.com, or * for all.",
            ),
            Field(
                "methods",
                "Methods",
                ("AllowedMethod",),
                Kind.CHOICES,
                {name: name for name in ("GET", "HEAD", "PUT", "POST", "DELETE")},
            ),
            Field(
                "headers",
                "Request headers",
                ("AllowedHeader",),
                Kind.LINES,
                help="That the page's scripts may send, one on a line. * for all; uploads need it.",
            ),
            Field(
                "exposed",
                "Response headers",
                ("ExposeHeader",),
                Kind.LINES,
                help="That its scripts may read, one on a line: ETag for uploads in parts.",
            ),
            Field("age", "Browsers remember it for (seconds)", ("MaxAgeSeconds",), Kind.NUMBER),
            Field("id", "Name", ("ID",)),
        ),
    ),
)

POLICY: Final = Tab(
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
    rules=Rules(
        noun="statement",
        tags=("Statement",),
        new='{"Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "s3:GetObject", '
        '"Resource": "arn:aws:s3:::{bucket}/*"}]}',
        fields=(
            Field("sid", "Name", ("Sid",), help="Letters and digits."),
            Field("effect", "Effect", ("Effect",), Kind.CHOICE, {"Allow": "Allow", "Deny": "Deny"}),
            Field(
                "principals",
                "Who",
                ("Principal/AWS",),
                Kind.LINES,
                help="One on a line: * for everybody, a tenant's name for all of it, or an ARN such as "
                "arn:aws:iam::TENANT:user/APP.",
            ),
            Field(
                "actions",
                "May do",
                ("Action",),
                Kind.LINES,
                help="One on a line: s3:GetObject reads, s3:PutObject writes, s3:ListBucket lists; s3:* is everything.",
            ),
            Field(
                "resources",
                "With",
                ("Resource",),
                Kind.LINES,
                help="One on a line: arn:aws:s3:::BUCKET is the bucket itself, arn:aws:s3:::BUCKET/* its objects.",
            ),
        ),
    ),
)

OBJECT_LOCK: Final = Tab(
    name="object-lock",
    title="Object lock",
    about="With object lock, versions can be protected against deletion until a date. It needs versioning, and cannot "
    "be switched off again.",
    parameter="object-lock",
    empty="<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>",
    removable=False,
    switch="Enable object lock",
    fields=(
        Field(
            "mode",
            "New versions are protected",
            ("Rule/DefaultRetention/Mode",),
            Kind.CHOICE,
            {
                "": "only where the upload says so",
                "GOVERNANCE": "GOVERNANCE: people with a special permission can lift it",
                "COMPLIANCE": "COMPLIANCE: nobody can lift it",
            },
        ),
        Field("days", "for (days)", ("Rule/DefaultRetention/Days",), Kind.NUMBER),
        Field("years", "or for (years)", ("Rule/DefaultRetention/Years",), Kind.NUMBER),
    ),
)

EVENTS: Final = Tab(
    name="events",
    title="Events",
    about="Webhooks that are told when objects are created, deleted or changed.",
    parameter="notification",
    empty="<NotificationConfiguration/>",
    removable=False,
    rules=Rules(
        noun="notification",
        tags=("TopicConfiguration", "QueueConfiguration", "CloudFunctionConfiguration"),
        new="<NotificationConfiguration><TopicConfiguration/></NotificationConfiguration>",
        fields=(
            Field(
                "webhook",
                "Webhook",
                ("Topic", "Queue", "CloudFunction"),
                suggests="webhooks",
                help="Its ARN.",
            ),
            Field(
                "events",
                "Events",
                ("Event",),
                Kind.CHOICES,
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
            Field("prefix", "Names begin with", ("Filter/S3Key/FilterRule[Name=prefix]/Value",)),
            Field("suffix", "Names end with", ("Filter/S3Key/FilterRule[Name=suffix]/Value",), help="For example .jpg"),
            Field("id", "Name", ("Id",), help="Empty: one is made up."),
        ),
    ),
)

ENCRYPTION: Final = Tab(
    name="encryption",
    title="Encryption",
    about="How new objects are encrypted where the upload does not say it.",
    parameter="encryption",
    empty="<ServerSideEncryptionConfiguration/>",
    fields=(
        Field(
            "algorithm",
            "With",
            ("Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm",),
            Kind.CHOICE,
            {"AES256": "the server's key (SSE-S3)", "aws:kms": "an encryption key of the tenant (SSE-KMS)"},
        ),
        Field(
            "key",
            "Encryption key",
            ("Rule/ApplyServerSideEncryptionByDefault/KMSMasterKeyID",),
            suggests="keys",
            help="Only for SSE-KMS: its name, as alias/NAME, or its id.",
        ),
        Field(
            "blocked",
            "Keys that clients bring (SSE-C)",
            ("Rule/BlockedEncryptionTypes/EncryptionType",),
            Kind.CHOICE,
            {"": "are allowed", "SSE-C": "are refused"},
        ),
    ),
)


def _tidy_website(root: Element) -> None:
    """Remove `RedirectAllRequestsTo` if it has no host name, because a protocol alone is meaningless."""
    everything = root.find("RedirectAllRequestsTo")
    if everything is not None and everything.find("HostName") is None:
        root.remove(everything)


WEBSITE: Final = Tab(
    name="website",
    title="Website",
    about="Serves the bucket as a website, where the deployment has a domain for websites. Its objects must be public.",
    parameter="website",
    empty="<WebsiteConfiguration/>",
    example="<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>",
    tidy=_tidy_website,
    fields=(
        Field("index", "Index page", ("IndexDocument/Suffix",), help="For example index.html"),
        Field("error", "Error page", ("ErrorDocument/Key",), help="For example 404.html"),
        Field(
            "host",
            "Or redirect everything to the host",
            ("RedirectAllRequestsTo/HostName",),
            help="Leave the other fields empty then.",
        ),
        Field("protocol", "Protocol", ("RedirectAllRequestsTo/Protocol",), Kind.CHOICE, _PROTOCOLS),
    ),
    rules=Rules(
        noun="redirect",
        tags=("RoutingRule",),
        parent="RoutingRules",
        new="<WebsiteConfiguration><RoutingRules><RoutingRule/></RoutingRules></WebsiteConfiguration>",
        fields=(
            Field("prefix", "Paths that begin with", ("Condition/KeyPrefixEquals",)),
            Field(
                "status",
                "Or requests that fail with",
                ("Condition/HttpErrorCodeReturnedEquals",),
                Kind.NUMBER,
                help="An error such as 404.",
            ),
            Field("new-prefix", "Replace that beginning with", ("Redirect/ReplaceKeyPrefixWith",)),
            Field("key", "Or replace the whole path with", ("Redirect/ReplaceKeyWith",)),
            Field("host", "Host", ("Redirect/HostName",), help="Empty: the same."),
            Field("protocol", "Protocol", ("Redirect/Protocol",), Kind.CHOICE, _PROTOCOLS),
            Field("code", "Status code", ("Redirect/HttpRedirectCode",), Kind.NUMBER, help="301 where it is empty."),
        ),
    ),
)


def _tidy_logging(root: Element) -> None:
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
    names = enabled.find("TargetObjectKeyFormat")
    simple = None if names is None else names.find("SimplePrefix")
    if names is not None and simple is not None and names.find("PartitionedPrefix") is not None:
        names.remove(simple)


LOGGING: Final = Tab(
    name="logging",
    title="Logging",
    about="Writes an access log of every request into another bucket of the tenant, some minutes later.",
    parameter="logging",
    empty="<BucketLoggingStatus/>",
    removable=False,
    tidy=_tidy_logging,
    fields=(
        Field(
            "target",
            "Log into the bucket",
            ("LoggingEnabled/TargetBucket",),
            suggests="buckets",
            help="Empty: no log is written.",
        ),
        Field("prefix", "Names of logs begin with", ("LoggingEnabled/TargetPrefix",), kept=True),
        Field(
            "folders",
            "Folders",
            ("LoggingEnabled/TargetObjectKeyFormat/PartitionedPrefix/PartitionDateSource",),
            Kind.CHOICE,
            {"": "none", "EventTime": "by the day of the requests", "DeliveryTime": "by the day of the log"},
        ),
    ),
)

QUOTA: Final = Tab(
    name="quota",
    title="Quota",
    about="What the bucket may hold. Writes beyond it are refused.",
    parameter="",
    empty="{}",
    removable=False,
    read=read_quota,
    write=write_quota,
    fields=(
        Field("bytes", "Size", ("quota_bytes",), help="For example 10GiB. Empty: unlimited."),
        Field("objects", "Objects", ("quota_objects",), Kind.NUMBER, help="Versions and delete markers count, too."),
    ),
)

REPLICATION: Final = Tab(
    name="replication",
    title="Replication",
    about="Rules that copy new versions to other buckets.",
    parameter="replication",
    empty="<ReplicationConfiguration/>",
)

TABS: Final[Mapping[str, Tab]] = {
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
