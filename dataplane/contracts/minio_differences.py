"""The table of what MinIO's clients find different at Anvil.

Refusals quote it, the manual's page of differences is generated from it, and a test against a real MinIO proves that
each entry still applies.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Difference:
    usage: tuple[str, ...]
    """The `mc` commands and minio-py methods that show the difference."""
    behavior: str
    equivalent: str
    page: str
    """The manual's page about the equivalent."""


@dataclass(frozen=True, slots=True)
class Refusal(Difference):
    """A feature that Anvil refuses. A command in `usage` includes its subcommands and flags."""

    routes: tuple[str, ...] = ()
    """The prefixes of the feature's routes in the admin API."""


class MinioDifference(enum.Enum):
    SERVICE = Refusal(
        ("mc admin service", "service_restart", "service_stop"),
        "Anvil is not restarted, stopped or updated through its API.",
        "Use the node's service manager. Changes made with mc need no restart.",
        "deploy/one-node.md",
        ("service", "update"),
    )
    CONFIGURATION = Refusal(
        ("mc admin config", "config_*"),
        "Anvil's configuration is not available through its API.",
        "Set environment variables, such as `MINIO_NOTIFY_*` for event targets. `anvil config` shows the result.",
        "deploy/one-node.md",
        ("config", *(f"{verb}-config" for verb in ("get", "set", "del", "help", "list", "clear", "restore"))),
    )
    IDENTITY_PROVIDERS = Refusal(
        ("mc idp", "*_ldap", "list_access_keys_ldap_bulk"),
        "Anvil does not manage identity providers through MinIO's API.",
        "Configure LDAP and OpenID Connect with environment variables, which also map groups to roles.",
        "security/sign-in.md",
        ("idp-config", "idp/ldap", "idp/openid"),
    )
    SESSIONS = Refusal(
        ("mc admin user sts", "mc admin accesskey sts-revoke"),
        "Anvil does not store temporary credentials.",
        "To revoke a user's temporary credentials, change the user's secret with `mc admin user add`.",
        "security/sign-in.md",
        ("temporary-account-info", "revoke-tokens"),
    )
    ACCOUNT_INFO = Refusal(
        ("account_info",),
        "Anvil has no combined report on an account.",
        "Use `mc ls` for its buckets, `mc admin user info` for its policies and `mc stat` for a bucket's usage.",
        "start/minio-tools.md",
        ("accountinfo",),
    )
    KMS = Refusal(
        ("mc admin kms", "kms_key_*"),
        "Anvil does not manage encryption keys through MinIO's API.",
        "Use `anvil admin encryption-keys create` and `anvil admin encryption-keys list`.",
        "security/keys.md",
        ("kms/",),
    )
    EXPORT = Refusal(
        ("mc admin cluster",),
        "Anvil does not export or import MinIO's metadata archives through its API.",
        "Use `anvil import minio` to move from MinIO, and `anvil backup create` for backups.",
        "start/minio.md",
        ("export-", "import-"),
    )
    REPLICATION_RULES = Refusal(
        tuple(f"mc replicate {each}" for each in ("add", "update", "list", "import", "remove --id")),
        "Anvil does not support MinIO's remote targets or its DeleteReplication element.",
        "Set rules with `aws s3api put-bucket-replication`, and read them with `mc replicate export`. Only another "
        "tenant or store must first be registered, with `anvil admin remotes create`.",
        "use/replication.md",
        ("set-remote-target", "list-remote-targets", "remove-remote-target"),
    )
    REPLICATION_STATUS = Refusal(
        ("mc replicate status", "mc replicate backlog", "mc replicate resync"),
        "Anvil does not report or restart replication through MinIO's API.",
        "Use `anvil admin replication status` and `anvil admin replication start`.",
        "use/replication.md",
        ("replication/",),
    )
    SITE_REPLICATION = Refusal(
        ("mc admin replicate", "*_site_replication*"),
        "Anvil has no site replication.",
        "Register the other site with `anvil admin remotes create`, and replicate each bucket.",
        "use/replication.md",
        ("site-replication/",),
    )
    BATCH = Refusal(
        ("mc batch",),
        "Anvil has no batch jobs.",
        "Use `anvil sync` to copy objects, lifecycle rules to expire them, and `anvil admin encryption-keys rotate`.",
        "use/anvil-command.md",
        tuple(f"{verb}-job" for verb in ("start", "list", "status", "describe", "cancel", "generate")),
    )
    POOLS = Refusal(
        ("mc admin decommission", "mc admin rebalance"),
        "Anvil has no server pools, and rebalances automatically.",
        "Use `anvil admin nodes drain` to empty a node.",
        "operate/nodes.md",
        ("pools/", "rebalance/"),
    )
    HEALING = Refusal(
        ("mc admin heal --force", "mc admin heal --recursive"),
        "Anvil repairs automatically, and cannot heal one bucket on request.",
        "`mc admin heal ALIAS` shows the status, and `anvil repair run` starts a scan.",
        "operate/drives.md",
        ("heal", "background-heal"),
    )
    TRACING = Refusal(
        ("mc admin scanner trace",),
        "Anvil traces only S3 requests through MinIO's API.",
        "Use `anvil repair status` for background scans, and OpenTelemetry for internal calls.",
        "operate/monitor.md",
        ("trace",),
    )
    METRICS = Refusal(
        ("mc admin scanner status",),
        "Anvil has only MinIO's metrics for health, capacity, usage, requests, drives and processes.",
        "Scrape `/metrics` for the rest, and use `anvil repair status` for background scans.",
        "start/minio-tools.md",
        ("metrics", "v2/metrics", "prometheus/metrics"),
    )
    DIAGNOSTICS = Refusal(
        ("top_locks", "profile_start"),
        "Anvil does not have MinIO's diagnostics.",
        "Use `anvil cluster status`, `anvil speedtest` and `anvil debug bundle`.",
        "operate/troubleshoot.md",
        ("top/", "profil", "healthinfo", "inspect-data", "speedtest", "storageinfo"),
    )
    TIERS = Refusal(
        ("mc ilm tier add azure", "mc ilm tier add gcs", "mc ilm tier add s3 --use-aws-role"),
        "Anvil's tiers use the S3 API with an access key.",
        "Add a tier of the type s3 with --access-key and --secret-key.",
        "use/storage-classes.md",
    )
    ZIP = Refusal(
        ("mc ls --zip", "mc cat --zip", "mc head --zip", "mc cp --zip"),
        "Anvil does not read files inside ZIP archives.",
        "Download the archive, or upload a tar archive with `X-Amz-Meta-Snowball-Auto-Extract: true` to unpack it.",
        "use/clients.md",
    )
    PURGE = Refusal(
        ("mc rm --purge",),
        "Anvil does not delete a folder or all versions of an object in one request.",
        "Use `mc rm --recursive --versions --force`.",
        "use/objects.md",
    )
    VERSIONING_EXCLUSIONS = Refusal(
        ("mc version enable --excluded-prefixes", "mc version enable --exclude-folders"),
        "Anvil cannot exclude prefixes or folders from versioning.",
        "Version the whole bucket, and run `mc ilm rule add --prefix PREFIX --noncurrent-expire-days 1`.",
        "use/objects.md",
    )
    APPEND = Refusal(
        ("append_object",),
        "Anvil cannot append to an object.",
        "Upload the whole object again, or join objects with `compose_object`.",
        "reference/s3-compatibility.md",
    )
    ENCRYPTION_AT_REST = Difference(
        ("mc stat", "get_bucket_encryption"),
        "Buckets and objects report SSE-S3 even if it was not requested.",
        "Nothing is needed. `ENCRYPT_AT_REST=false` turns the encryption off.",
        "security/keys.md",
    )
    DEFAULT_ENCRYPTION = Difference(
        ("mc encrypt info",),
        "The command succeeds for a bucket without an encryption setting, and shows SSE-S3.",
        "Check the algorithm in the output instead of the exit status.",
        "security/keys.md",
    )
    CHECKSUMS = Difference(
        ("mc stat",),
        "An object that was uploaded without a checksum gets CRC64NVME, and a copy keeps its checksum algorithm.",
        "Select another algorithm with `mc cp --checksum`.",
        "reference/s3-compatibility.md",
    )
    ENCRYPTED_OBJECTS = Difference(
        ("mc put --enc-c", "mc put --enc-kms"),
        "The ETags of such objects can have 64 digits. A key is reported by its full ARN, and reads omit the "
        "encryption context.",
        "Treat ETags as opaque. Requests can still use the key's name or `arn:aws:kms:NAME`.",
        "security/keys.md",
    )
    REGION = Difference(
        ("mc mb --region",),
        "`anvil serve` refuses a request that is signed for an unknown region. Like MinIO, `anvil server` accepts "
        "every region unless one is configured.",
        "Start the node with `anvil server`, or sign for its region or for `us-east-1`.",
        "start/minio.md",
    )
    VERSION_IDS = Difference(
        ("mc mb", "mc cp", "mc rm"),
        "Folder objects are versioned like other objects. While versioning is suspended, responses have the version "
        "ID `null`.",
        "Remove the versions of a folder object with `mc rm --versions`.",
        "use/objects.md",
    )
    LOCK_ERRORS = Difference(
        ("mc rm --version-id", "mc retention set", "remove_object"),
        "A request that object lock forbids fails with 403 `AccessDenied` instead of 400 `InvalidRequest`.",
        "Handle `AccessDenied`, as for AWS.",
        "use/objects.md",
    )
    UNKNOWN_TIER = Difference(
        ("mc ilm rule add --transition-tier",),
        "A rule for a tier that does not exist fails with `MalformedXML` instead of `InvalidStorageClass`.",
        "Add the tier first.",
        "use/storage-classes.md",
    )
    QUOTA_ERROR = Difference(
        ("mc cp",),
        "An upload beyond a quota fails with `QuotaExceeded` instead of `XMinioAdminBucketQuotaExceeded`.",
        "Handle `QuotaExceeded`.",
        "operate/monitor.md",
    )
    FORM_TYPE = Difference(
        ("presigned_post_policy",),
        "An object from a form without a `Content-Type` field has the type `binary/octet-stream`.",
        "Add the field to the form and to its policy.",
        "reference/s3-compatibility.md",
    )
    SHARED_LINKS = Difference(
        ("presigned_get_object", "presigned_put_object"),
        "The response to a presigned link has `Cache-Control: private`, so that no shared cache serves it later.",
        "To let a CDN keep an object, give it its own `Cache-Control`.",
        "deploy/tls.md",
    )
    WATCH_RECORDS = Difference(
        ("mc watch", "listen_bucket_notification"),
        "Records have AWS's format, without the client's address or the object's type and metadata.",
        "Read the metadata with `mc stat`, or use an event target, which receives MinIO's format.",
        "use/events.md",
    )
    LISTED_OWNERS = Difference(
        ("list_objects",),
        "The owner is the tenant's name, and delete markers have no size, ETag or storage class.",
        "Check `is_delete_marker` before you use these fields.",
        "use/objects.md",
    )
    SETTING_DETAILS = Difference(
        ("mc anonymous get-json", "mc event list", "mc ilm rule export", "bucket_quota_get"),
        "Policies keep an empty `Sid`, event rules get an ID, lifecycle rules have no `updatedAt`, and quotas have "
        "both `size` and `quota`.",
        "Ignore these fields when you compare settings.",
        "use/console.md",
    )
    KEY_POLICY = Difference(
        ("mc admin user svcacct info",),
        "A service account keeps its policy when it is edited, disabled or enabled without one. MinIO removes the "
        "policy.",
        "To remove it, set a policy without statements.",
        "start/minio-tools.md",
    )
    IDENTITY_DETAILS = Difference(
        ("mc admin accesskey list", "user_list"),
        "Keys are listed with their name, status and user. The `updatedAt` of a user is its creation time.",
        "The audit trail has the times of changes.",
        "security/threat-model.md",
    )
    LISTED_SESSIONS = Difference(
        ("mc admin accesskey list --temp-only",),
        "Temporary credentials are not listed.",
        "The audit trail records the STS calls.",
        "security/threat-model.md",
    )
    SERVER_INFO = Difference(
        ("mc admin info", "mc ready", "info", "get_data_usage_info"),
        "They show the region as one erasure set, and the tenant's usage, without quorums or histograms. Each version "
        "counts as an object.",
        "Use `anvil cluster status` for the failures that the cluster tolerates.",
        "start/minio-tools.md",
    )
    S3_REPLICATION = Difference(
        ("set_bucket_replication", "delete_bucket_replication", "mc replicate export", "mc replicate remove --all"),
        "Replication rules need no remote target.",
        "Name a bucket of your tenant, in any region, as `arn:aws:s3:::BUCKET`.",
        "use/replication.md",
    )
    EXISTING_BUCKET = Difference(
        ("mc mb", "make_bucket"),
        "In the region `us-east-1`, creating a bucket that you already own succeeds and resets its ACL, as at AWS.",
        "Use `mc stat` or `bucket_exists` to find out whether a bucket exists.",
        "reference/s3-compatibility.md",
    )
    ADDITIONS = Difference(
        ("mc cors", "mc cp --storage-class", "mc admin accesskey info"),
        "Anvil accepts CORS rules, AWS's storage classes and the query for an access key, which this release of MinIO"
        " refuses.",
        "Nothing is needed.",
        "reference/s3-compatibility.md",
    )

    @property
    def message(self) -> str:
        return f"{self.value.behavior} {self.value.equivalent}"


def refusal_of_route(route: str) -> MinioDifference | None:
    """Return the entry for an unsupported route of MinIO's APIs."""
    for difference in MinioDifference:
        if isinstance(difference.value, Refusal) and route.startswith(difference.value.routes):
            return difference
    return None
