"""Value types for vector buckets, indexes, vectors and queries."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from dataplane.metadata.listings.key_ranges import ALL_KEYS, Ranges
from dataplane.search.model.filters import EVERYTHING, Filter


class Metric(enum.StrEnum):
    COSINE = "cosine"
    EUCLIDEAN = "euclidean"


class Mode(enum.StrEnum):
    """The index modes of S3 Vectors. In Anvil, both return exact results if a filter matches few vectors."""

    CLASSIC = "CLASSIC"
    ENHANCED = "ENHANCED"


@dataclass(frozen=True, slots=True)
class VectorBucket:
    id: int
    tenant_id: int
    name: str
    created: datetime
    index_mode: Mode
    tags: Mapping[str, str]
    policy: str | None


@dataclass(frozen=True, slots=True)
class IndexDefinition:
    name: str
    dimension: int
    metric: Metric
    mode: Mode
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
    metric: Metric
    mode: Mode
    hidden_keys: Sequence[str]
    tags: Mapping[str, str]
    has_graph: bool
    """Whether an HNSW graph has been built for the index's vectors."""
    policy: str | None = None
    """The policy of the index's bucket."""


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
class Wanted:
    """The parts of a vector to include in a response."""

    embedding: bool = False
    metadata: bool = False


KEY_ONLY: Final = Wanted()


@dataclass(frozen=True, slots=True)
class Nearest:
    """A query for the `count` vectors nearest to `embedding` among those that match `wanted`."""

    embedding: str
    count: int
    wanted: Filter = EVERYTHING
    metadata: bool = False
    keys: Ranges = ALL_KEYS
    """The key ranges to search."""
    after: tuple[float, str] | None = None
    """The distance and key of the last vector of the previous page."""
    page_size: int | None = None
    """How many of the `count` vectors to return, from `after` on. None means all."""

    @property
    def is_narrow(self) -> bool:
        """Whether the query is restricted by a filter or by key ranges."""
        return self.wanted != EVERYTHING or self.keys != ALL_KEYS


@dataclass(frozen=True, slots=True)
class Segment:
    """One of the `count` parts into which a listing is divided for parallel readers."""

    number: int = 0
    count: int = 1
