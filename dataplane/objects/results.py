"""The result that the engine returns for a write."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from dataplane.contracts.checksums import Checksum


@dataclass(frozen=True, slots=True)
class PutResult:
    etag: str
    """The ETag, without quotes."""
    version_id: str | None
    """The version id, which is "" for the null version and None in a bucket that never had versioning."""
    checksum: Checksum | None
    size: int
    last_modified: datetime
