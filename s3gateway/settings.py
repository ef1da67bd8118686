"""What a gateway is told at its construction. Pure values; the options table fills them.

Limits are AWS's own unless a comment says otherwise.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network

from dataplane.objects.settings import MAX_PART_BYTES

KIB = 1024
MIB = 1024 * KIB

MAX_KEY_BYTES = 1024


@dataclass(frozen=True, slots=True)
class GatewaySettings:
    region: str = "us-east-1"
    domains: tuple[str, ...] = ()
    """Lower-case domains under which `bucket.domain` is virtual-host addressing (S3_DOMAINS), without ports."""
    website_domains: tuple[str, ...] = ()
    """Likewise, but buckets are served to browsers there (S3_WEBSITE_DOMAINS)."""
    region_endpoints: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Other regions that have nodes -> their URLs, the best first. It may change at any time."""
    host_id: str = "anvil"
    """Sent as x-amz-id-2 and HostId: tells nodes apart."""
    server_name: str = "Anvil"
    encrypts_at_rest: bool = True
    """Whether the engine seals what it stores (ENCRYPT_AT_REST): only then x-amz-server-side-encryption is answered."""

    archives_need_restore: bool = False
    """Whether objects of GLACIER and DEEP_ARCHIVE can be read only while they are restored (ARCHIVES_NEED_RESTORE)."""
    accountless_tenant: str = ""
    """Whose ARNs name no account, as Ceph's do (ACCOUNTLESS_TENANT); "": every ARN names one."""
    lists_usable_buckets: bool = True
    """Whether an app that may not list all buckets is shown those that it may use (LIST_USABLE_BUCKETS)."""
    trusted_proxies: tuple[IPv4Network | IPv6Network, ...] = ()
    """Proxies whose X-Forwarded-For and X-Forwarded-Proto say where a request comes from (TRUSTED_PROXIES)."""
    proxy_tls_version: str = "1.2"
    """The lowest TLS version that those proxies accept (PROXY_TLS_VERSION)."""

    clock_skew_seconds: int = 900
    presign_max_seconds: int = 7 * 24 * 3600

    workers: int = 1
    """Of the node: each keeps a tenant to its part of what the tenant may do on a node."""
    max_parallel_requests: int = 1024
    """A worker's bound; beyond it 503 SlowDown."""
    transfer_memory_bytes: int = 256 * MIB
    """Of a worker, for bodies in either direction that are larger than `small_body_bytes`."""
    small_body_bytes: int = 64 * KIB
    """Smaller bodies are not counted: `max_parallel_requests` bounds them."""
    segment_bytes: int = 1 * MIB
    """What a transfer of any size holds at a time: a segment that arrives or that the client is to take."""
    max_waiting_transfers: int = 256
    """In line for memory; further ones are refused."""
    admission_timeout_seconds: float = 5.0
    """Longer nobody waits for memory; then 503 SlowDown, which clients repeat elsewhere or later."""
    retry_after_seconds: int = 1
    idle_timeout_seconds: float = 60.0
    """A request body or reply that makes no progress for so long is broken off."""
    floor_bytes_per_second: int = 1 * KIB
    """Nor is one kept that is slower than this on average; 0: no floor."""
    floor_grace_seconds: float = 30.0
    """Over which a sender's average is made."""
    work_timeout_seconds: float = 600.0
    """From the last byte of the request to the first of the reply: room for a CopyObject that reads 5 GiB again."""
    drain_before_reply_bytes: int = 1 * MIB
    """An unread request body up to this size is read and dropped, so that the connection stays usable."""
    drain_after_reply_bytes: int = 16 * MIB
    """A longer one is read on for a while after the reply, so that the client sees the reply, then cut off."""
    drain_seconds: float = 5.0

    max_header_bytes: int = 16 * KIB
    """All request header lines together. AWS documents 8 KiB; proxies add their own lines."""
    max_query_parameters: int = 256
    max_user_metadata_bytes: int = 2 * KIB
    max_xml_bytes: int = 2 * MIB
    """Largest document of an operation that names no limit of its own (10,000 parts and 1,000 deletes fit)."""
    max_put_bytes: int = MAX_PART_BYTES
