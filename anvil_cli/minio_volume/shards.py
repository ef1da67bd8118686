"""Reads the parts of a version from its shards. Each block of a shard follows its HighwayHash."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from typing import NamedTuple

from anvil_cli.minio_volume.errors import MOUNT_DRIVES, USE_MINIO, UnreadableData, describe_failure
from anvil_cli.minio_volume.files import OpenFile, open_file
from anvil_cli.minio_volume.highway_hash import DIGEST_BYTES, shard_digest
from anvil_cli.minio_volume.metadata import StoredPart, StoredVersion
from anvil_cli.minio_volume.reed_solomon import join_shards


class ShardPlace(NamedTuple):
    number: int
    directory: str
    """The object's directory on one drive."""
    data_directory: str
    inline: tuple[int, int] | None
    has_inline_flag: bool


@dataclass(frozen=True, slots=True)
class ShardSet:
    version: StoredVersion
    places: Sequence[ShardPlace]

    def read(self, part: StoredPart, start: int) -> Iterator[bytes]:
        """Yield the verified bytes of a part from `start` on. Raises `UnreadableData`."""
        assert self.version.coding is not None
        needed, _, block_bytes, has_block_hashes = self.version.coding
        if not has_block_hashes:
            raise UnreadableData(f"it has the checksums of a MinIO from before 2019; {USE_MINIO}")
        places = sorted(self.places, key=lambda place: place.number)  # Data shards need no decoding.
        first, skipped = divmod(start, block_bytes)
        with ExitStack() as stack:
            files = _ShardFiles(part, stack)
            for block in range(first, -(-part.stored_size // block_bytes)):
                size = min(block_bytes, part.stored_size - block * block_bytes)
                offset, shards = block * (DIGEST_BYTES + -(-block_bytes // needed)), dict[int, bytes]()
                for place in places:
                    if len(shards) < needed and (shard := files.read(place, offset, -(-size // needed))):
                        shards[place.number] = shard
                if len(shards) < needed:
                    reason = files.denial or MOUNT_DRIVES
                    raise UnreadableData(f"it needs {needed} intact shards and has {len(shards)}; {reason}")
                yield join_shards(shards)[skipped:size]
                skipped = 0


class _ShardFiles:
    """The files of one part, which are opened when they are first needed."""

    def __init__(self, part: StoredPart, stack: ExitStack) -> None:
        self._name = f"part.{part.number}"
        self._stack = stack
        self._opened: dict[str, OpenFile | None] = {}
        self.denial = ""
        """The description of a file that this account may not read."""

    def read(self, place: ShardPlace, offset: int, length: int) -> bytes | None:
        """Return a block of a shard if it is intact."""
        # Without the flag, an inline shard may be left from an overwritten version with the same ID.
        is_inline = place.has_inline_flag and place.inline
        file = None if is_inline else self._open(f"{place.directory}/{place.data_directory}/{self._name}")
        if file is None and place.inline is not None and offset + DIGEST_BYTES + length <= place.inline[1]:
            file, offset = self._open(f"{place.directory}/xl.meta"), offset + place.inline[0]
        if file is None:
            return None
        try:
            data = file.read(offset, DIGEST_BYTES + length)
        except OSError:
            return None
        shard = data[DIGEST_BYTES:]
        return shard if len(shard) == length and shard_digest(shard) == data[:DIGEST_BYTES] else None

    def _open(self, path: str) -> OpenFile | None:
        if path not in self._opened:
            try:
                self._opened[path] = self._stack.enter_context(open_file(path))
            except OSError as error:
                self._opened[path] = None
                self.denial = describe_failure(error) if isinstance(error, PermissionError) else self.denial
        return self._opened[path]
