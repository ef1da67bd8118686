"""An in-memory fake of one blob's database row, for tests of the jobs that repair and move shards."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from uuid import UUID

from dataplane.contracts.storage import BlobRecord


@dataclass
class Rows:
    """The one blob row, as the database would have it."""

    blob: BlobRecord | None
    meanwhile: Callable[[], None] | None = None
    """Called once, before the row is changed."""

    async def live_blob(self, blob_id: UUID) -> BlobRecord | None:
        return self.blob

    async def move_shards(self, blob: BlobRecord, stores: Sequence[int]) -> bool:
        if self.meanwhile is not None:
            meanwhile, self.meanwhile = self.meanwhile, None
            meanwhile()
        if self.blob is None or self.blob.stores != blob.stores:
            return False
        self.blob = replace(self.blob, stores=tuple(stores))
        return True
