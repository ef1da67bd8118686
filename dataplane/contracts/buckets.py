"""Buckets and their settings: versioning, object lock and configuration documents."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from types import MappingProxyType
from typing import NamedTuple

from dataplane.contracts.storage import ErasureProfile
from dataplane.contracts.tenant_limits import Quotas, RateLimits


class Versioning(enum.IntEnum):
    """A bucket's versioning state. The numbers are stored and must not change."""

    UNVERSIONED = 0
    ENABLED = 1
    SUSPENDED = 2


class LockMode(enum.StrEnum):
    """An Object Lock retention mode. The values are stored and must not be renamed."""

    GOVERNANCE = "GOVERNANCE"
    """Callers with the bypass permission can override the retention."""
    COMPLIANCE = "COMPLIANCE"
    """The retention cannot be overridden, only extended."""


class DocumentKind(enum.StrEnum):
    """A kind of bucket configuration document. The values are stored."""

    ACCELERATE = "accelerate"
    ACL = "acl"
    ANALYTICS = "analytics"
    CORS = "cors"
    ENCRYPTION = "encryption"
    INTELLIGENT_TIERING = "intelligent-tiering"
    INVENTORY = "inventory"
    LIFECYCLE = "lifecycle"
    LOGGING = "logging"
    LOGGING_TARGET = "logging-target"  # Anvil only; named by the ID of another tenant's log target bucket
    METRICS = "metrics"
    NOTIFICATION = "notification"
    OWNERSHIP = "ownership"
    POLICY = "policy"
    PUBLIC_ACCESS_BLOCK = "public-access-block"
    RELATIONS = "relations"  # Anvil only; present if relationships can grant access
    REPLICATION = "replication"
    REQUEST_PAYMENT = "request-payment"
    TAGGING = "tagging"
    WEBSITE = "website"


NO_DOCUMENTS: frozenset[DocumentKind] = frozenset()
EMPTY_DOCUMENTS: Mapping[DocumentKind, str] = MappingProxyType({})
"""The empty mapping of configuration documents, which is the default for a new bucket."""


@dataclass(frozen=True, slots=True)
class NewBucketState:
    """What a region records of a new bucket."""

    bucket_id: int
    versioning: Versioning
    object_lock: bool
    name: str
    tenant_id: int
    tenant_name: str
    created: datetime


class ListedBucket(NamedTuple):
    name: str
    region: str
    created_at: datetime


@dataclass(frozen=True, slots=True)
class BucketRecord:
    """A bucket's record in the global database. Regional state such as versioning is in `BucketState`."""

    id: int
    name: str
    tenant_id: int
    tenant_name: str
    region: str
    created_at: datetime
    public_read: bool = False
    object_lock: bool = False
    documents: frozenset[DocumentKind] = NO_DOCUMENTS
    """The kinds of configuration document that the bucket has. `Directory.document` returns their content."""
    generation: int = 0
    """A counter that is incremented by every configuration change."""
    quotas: Quotas | None = None
    rates: RateLimits | None = None
    profile: ErasureProfile | None = None
    """The erasure profile to use while enough stores are available, or None to choose by the number of stores."""
    compression: bool | None = None
    """Whether to compress new objects, or None to follow the node's options."""
    term: int = 0
    """A counter that is incremented whenever another region takes the bucket over."""
    loaded_documents: tuple[tuple[DocumentKind, str], ...] = field(default=(), compare=False, repr=False)
    """The documents that were loaded with the record, which need not be all. Use `Directory.document`."""


@dataclass(frozen=True, slots=True)
class Retention:
    """An Object Lock retention, which prevents a version from being deleted or overwritten until a given time."""

    mode: LockMode
    until: datetime


@dataclass(frozen=True, slots=True)
class DefaultRetention:
    """The retention applied to new versions that specify none. Either `days` or `years` is 0."""

    mode: LockMode
    days: int = 0
    years: int = 0


@dataclass(frozen=True, slots=True)
class BucketState:
    """A bucket's versioning, Object Lock and deletion state in the regional database. Every object commit reads it."""

    bucket_id: int
    versioning: Versioning = Versioning.UNVERSIONED
    object_lock: bool = False
    deleted: bool = False
    epoch: int = 0
    default_retention: DefaultRetention | None = None
