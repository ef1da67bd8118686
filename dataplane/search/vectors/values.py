"""Value types for vector buckets, indexes, vectors and queries."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from dataplane.contracts.storage import Encryption
from dataplane.metadata.listings.key_ranges import ALL_KEYS, KeyRanges
from dataplane.search.model.filters import MATCH_ALL, SearchFilter


class DistanceMetric(enum.StrEnum):
    COSINE = "cosine"
    EUCLIDEAN = "euclidean"


class VectorIndexMode(enum.StrEnum):
    """The index modes of S3 Vectors. In Anvil, both return exact results if a filter matches few vectors."""

    CLASSIC = "CLASSIC"
    ENHANCED = "ENHANCED"


@dataclass(frozen=True, slots=True)
class VectorBucket:
    id: int
    tenant_id: int
    name: str
    created: datetime
    index_mode: VectorIndexMode
    tags: Mapping[str, str]
    policy: str | None


@dataclass(frozen=True, slots=True)
class VectorIndexDefinition:
    name: str
    dimension: int
    metric: DistanceMetric
    mode: VectorIndexMode
    hidden_keys: Sequence[str] = ()
    """The non-filterable metadata keys."""
    tags: Mapping[str, str] | None = None


@dataclass(frozen=True, slots=True)
class VectorIndex:
    id: int
    bucket_name: str
    name: str
    created: datetime
    dimension: int
    metric: DistanceMetric
    mode: VectorIndexMode
    hidden_keys: Sequence[str]
    tags: Mapping[str, str]
    has_graph: bool
    """Whether an HNSW graph has been built for the index's vectors."""
    policy: str | None = None
    """The policy of the index's bucket."""
    key: Encryption | None = None
    """The key of the non-filterable metadata."""


@dataclass(frozen=True, slots=True)
class NewVector:
    key: str
    embedding: str
    """The vector as text such as `[0.5, 1]`, the form that clients send and PostgreSQL parses."""
    metadata: Mapping[str, Any]
    hidden: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Vector:
    key: str
    embedding: Sequence[float] | None
    metadata: Mapping[str, Any] | None
    distance: float | None = None


@dataclass(frozen=True, slots=True)
class VectorFields:
    """The parts of a vector to include in a response."""

    embedding: bool = False
    metadata: bool = False


@dataclass(frozen=True, slots=True)
class NearestQuery:
    """A query for the `count` vectors nearest to `embedding` among those that match `wanted`."""

    embedding: str
    count: int
    wanted: SearchFilter = MATCH_ALL
    metadata: bool = False
    keys: KeyRanges = ALL_KEYS
    """The key ranges to search."""
    after: tuple[float, str] | None = None
    """The distance and key of the last vector of the previous page."""
    page_size: int | None = None
    """How many of the `count` vectors to return, from `after` on. None means all."""

    @property
    def is_filtered(self) -> bool:
        """Whether the query is restricted by a filter or by key ranges."""
        return self.wanted != MATCH_ALL or self.keys != ALL_KEYS


@dataclass(frozen=True, slots=True)
class ListingSegment:
    """One of the `count` parts into which a listing is divided for parallel readers."""

    number: int = 0
    count: int = 1
