"""What vectors are kept in and how they are asked for. Pure."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from dataplane.indexes.filters import EVERYTHING, Filter
from dataplane.metadata.listings.key_ranges import ALL_KEYS, Ranges


class Metric(enum.StrEnum):
    COSINE = "cosine"
    EUCLIDEAN = "euclidean"


class Mode(enum.StrEnum):
    """As S3 Vectors has them. Here both give the exact answer where a filter leaves few vectors."""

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
    """Keys of metadata that no filter can name."""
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
    """Whether its vectors have an index of their own, by their distances."""
    policy: str | None = None
    """Its bucket's."""


@dataclass(frozen=True, slots=True)
class NewVector:
    key: str
    embedding: str
    """As `[0.5, 1]`: what the client sent, and what PostgreSQL reads."""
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
    """Which parts of a vector an answer has."""

    embedding: bool = False
    metadata: bool = False


KEY_ONLY: Final = Wanted()


@dataclass(frozen=True, slots=True)
class Nearest:
    """A question: the `count` vectors nearest to `embedding` among those that fit `wanted`."""

    embedding: str
    count: int
    wanted: Filter = EVERYTHING
    metadata: bool = False
    keys: Ranges = ALL_KEYS
    """Where the keys of the vectors may be."""
    after: tuple[float, str] | None = None
    """The distance and key of the last vector of the previous page."""
    page_size: int | None = None
    """How many of the `count` vectors to return, from `after` on. None means all."""

    @property
    def is_narrow(self) -> bool:
        """Whether some vectors of the index are left out."""
        return self.wanted != EVERYTHING or self.keys != ALL_KEYS


@dataclass(frozen=True, slots=True)
class Segment:
    """One of `count` parts that a listing is divided into, for those who read in parallel."""

    number: int = 0
    count: int = 1
