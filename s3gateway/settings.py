"""The configuration of a gateway, populated from the options table.

Limits match those of AWS unless noted otherwise.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network

from dataplane.contracts.principals import Principal
from dataplane.objects.settings import MAX_PART_BYTES

KIB = 1024
MIB = 1024 * KIB

MAX_KEY_BYTES = 1024


@dataclass(frozen=True, slots=True)
class GatewaySettings:
    region: str = "us-east-1"
    former_regions: tuple[str, ...] = ()
    """The names that the region had before, which clients may still use."""
    accepts_any_region: bool = False
    """Whether an unknown region in a signature or a location constraint stands for `region`, as in MinIO."""
    domains: tuple[str, ...] = ()
    """The base domains for virtual-hosted-style requests (S3_DOMAINS), in lowercase and without ports."""
    website_domains: tuple[str, ...] = ()
    """The base domains under which buckets are served as websites (S3_WEBSITE_DOMAINS), in the same format."""
    cors_origins: tuple[str, ...] = ()
    """The patterns of the origins that are allowed where no bucket has CORS rules (CORS_ALLOW_ORIGINS)."""
    region_endpoints: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The node URLs of each other region, in order of preference. The mapping can change at any time."""
    outdated_regions: Collection[str] = ()
    """The other regions that have a node of 0.4.0. The collection can change at any time."""
    paused_regions: Collection[str] = ()
    """The other regions that have no URLs because this one is a copy. The collection can change at any time."""
    requires_tls: bool = False
    """Whether plain HTTP is refused (TLS_REQUIRED), also if another region has received it."""
    host_id: str = "anvil"
    """The node identifier that is sent as x-amz-id-2 and HostId."""
    server_name: str = "Anvil"
    compresses_by_default: bool = False
    """Whether objects may be compressed in buckets without their own setting (COMPRESS_OBJECTS)."""
    encrypts_at_rest: bool = True
    """Whether stored data is encrypted (ENCRYPT_AT_REST). Responses report SSE-S3 only if it is."""

    archives_need_restore: bool = False
    """Whether GLACIER and DEEP_ARCHIVE objects can be read only while they are restored (ARCHIVES_NEED_RESTORE)."""
    lifecycle_day_seconds: float = 86400.0
    """The length of a day in lifecycle rules (LIFECYCLE_DAY_SECONDS)."""
    accountless_tenant: str = ""
    """The tenant whose ARNs have no account, as in Ceph (ACCOUNTLESS_TENANT), or "" if all ARNs have one."""
    accepts_minio_policies: bool = False
    """Whether a bucket policy that only MinIO accepts is rewritten instead of refused, as by `anvil server`."""
    lists_usable_buckets: bool = True
    """Whether an app that may not list all buckets is shown those that it may use (LIST_USABLE_BUCKETS)."""
    trusted_proxies: tuple[IPv4Network | IPv6Network, ...] = ()
    """The proxies whose X-Forwarded-For and X-Forwarded-Proto headers are trusted (TRUSTED_PROXIES)."""
    proxy_tls_version: str = "1.2"
    """The lowest TLS version that the trusted proxies accept (PROXY_TLS_VERSION)."""

    clock_skew_seconds: int = 900
    presign_max_seconds: int = 7 * 24 * 3600

    workers: int = 1
    """The number of workers on the node. Each enforces an equal share of a tenant's per-node limits."""
    max_parallel_requests: int = 1024
    """The maximum number of concurrent requests per worker. Further ones get 503 SlowDown."""
    max_open_transfers: int = 1 << 20
    """The number of transfers of more than one segment whose shard files fit into the worker's limit on open files."""
    transfer_memory_bytes: int = 256 * MIB
    """A worker's memory budget for request and response bodies larger than `small_body_bytes`."""
    small_body_bytes: int = 64 * KIB
    """The size up to which bodies need no memory reservation. `max_parallel_requests` bounds their total."""
    segment_bytes: int = 1 * MIB
    """The size of a segment, the unit in which uploads and downloads of any size are held in memory."""
    max_waiting_transfers: int = 256
    """The maximum number of transfers waiting for memory. Further ones are rejected."""
    admission_timeout_seconds: float = 5.0
    """The maximum wait for memory. The request then gets 503 SlowDown, and the client retries later or elsewhere."""
    retry_after_seconds: int = 1
    idle_timeout_seconds: float = 60.0
    """The time without progress after which a request body or response is aborted."""
    floor_bytes_per_second: int = 1 * KIB
    """The minimum average transfer rate, below which a request is aborted. 0 disables the check."""
    floor_grace_seconds: float = 30.0
    """The window over which the upload rate is averaged."""
    copy_keepalive_seconds: float = 15.0
    """How long a copy may run before status 200 is sent. Common clients and proxies wait for at least 30 seconds."""
    work_timeout_seconds: float = 600.0
    """The timeout between the end of a request and its response. It allows for a CopyObject that rereads 5 GiB."""
    drain_before_reply_bytes: int = 1 * MIB
    """The maximum size of an unread body that is drained before responding, so that the connection stays usable."""
    drain_after_reply_bytes: int = 16 * MIB
    """How much of a larger body is drained after responding, so the client sees the response before the close."""
    drain_seconds: float = 5.0

    max_header_bytes: int = 16 * KIB
    """The maximum total size of the request headers. AWS documents 8 KiB, but proxies add headers."""
    max_query_parameters: int = 256
    max_user_metadata_bytes: int = 2 * KIB
    max_xml_bytes: int = 2 * MIB
    """The default size limit for XML request bodies. It fits 10,000 parts or 1,000 deletions."""
    max_put_bytes: int = MAX_PART_BYTES

    def region_for_new_bucket(self, owner: Principal) -> str:
        """Return the first region of a tenant that may not use this one, or else "", if its request names none."""
        if owner.may_store_in(self.region, *self.former_regions):
            return ""
        return next((name for name in owner.regions or () if name in self.region_endpoints), "")
