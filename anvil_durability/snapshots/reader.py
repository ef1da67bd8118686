"""Reads snapshots back from shard files, wherever those were collected."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Protocol
from uuid import UUID

from anvil_durability.backup.targets.base import DamagedFile
from anvil_durability.snapshots.descriptor import SnapshotContents, SnapshotDescriptor
from anvil_durability.snapshots.layout import DESCRIPTOR_PIECE
from anvil_durability.snapshots.local_files import StorePath, snapshot_files
from dataplane.erasure.codec import codec_for
from dataplane.erasure.frames import BadFrame, open_frame, shard_seed, unpack_header
from dataplane.erasure.stripes import StripeLayout
from dataplane.shards.snapshot_ids import piece_id


class ShardFiles(Protocol):
    """A collection of the shard files of snapshots."""

    def pieces(self) -> set[tuple[str, int]]:
        """Return the snapshot's ID prefix and the piece number for each piece that has at least one shard file."""
        ...

    def read(self, prefix: str, piece: int) -> Iterator[bytes]:
        """Yield the content of each file of the piece."""
        ...


class LocalShardFiles:
    """The files in the stores of this machine. A file that cannot be read counts as missing."""

    def __init__(self, stores: Iterable[StorePath]) -> None:
        self._paths: dict[tuple[str, int], list[Path]] = {}
        for store in stores:
            for file in snapshot_files(store):
                self._paths.setdefault((file.prefix, file.piece), []).append(file.path)

    def pieces(self) -> set[tuple[str, int]]:
        return set(self._paths)

    def read(self, prefix: str, piece: int) -> Iterator[bytes]:
        for path in self._paths.get((prefix, piece), ()):
            try:
                data = path.read_bytes()
            except OSError:
                continue
            yield data


def finished_prefixes(files: ShardFiles) -> list[str]:
    """Return the ID prefixes of finished snapshots, newest first. A snapshot without a descriptor was interrupted."""
    return sorted((prefix for prefix, piece in files.pieces() if piece == DESCRIPTOR_PIECE), reverse=True)


def read_descriptor(files: ShardFiles, prefix: str) -> SnapshotDescriptor:
    """Return the first intact copy. Raise `DamagedFile` if there is none, and `BackupFailed` for a newer format."""
    for file in files.read(prefix, DESCRIPTOR_PIECE):
        with contextlib.suppress(DamagedFile):
            return SnapshotDescriptor.decode(prefix, decode_piece(piece_id(prefix, DESCRIPTOR_PIECE), [file]))
    raise DamagedFile("no copy of its descriptor is intact")


def decode_piece(blob_id: UUID, files: Iterable[bytes]) -> bytes:
    """Decode a piece from the intact frames of its shard files. Raise `DamagedFile` if too few are left."""
    shards: list[tuple[int, memoryview]] = []
    stripes: StripeLayout | None = None
    for file in files:
        with contextlib.suppress(BadFrame):
            header = unpack_header(file)
            if header.blob_id == blob_id:
                shards.append((header.index, memoryview(file)))
                stripes = header.stripes
    if stripes is None:
        raise DamagedFile(f"no shard of its piece {blob_id} was found")
    return b"".join(_decode_segment(blob_id, stripes, segment, shards) for segment in range(stripes.segments))


def _decode_segment(
    blob_id: UUID, stripes: StripeLayout, segment: int, shards: Sequence[tuple[int, memoryview]]
) -> bytes:
    offset, fragments = stripes.frame_offset(segment), {}
    for index, file in shards:
        frame = file[offset : offset + stripes.frame_bytes(segment)]
        with contextlib.suppress(BadFrame):
            fragments[index] = open_frame(shard_seed(blob_id, index), segment, frame, stripes.fragment_bytes(segment))
    if len(fragments) < stripes.profile.k:
        raise DamagedFile(f"its piece {blob_id} needs {stripes.profile.k} intact shards and has {len(fragments)}")
    return codec_for(stripes.profile).decode(fragments, stripes.coded_bytes(segment))


class SnapshotSource:
    """The table files of one snapshot, with one piece in memory at a time."""

    def __init__(self, files: ShardFiles, contents: SnapshotContents) -> None:
        self._files = files
        self._layout = contents.layout
        self._extents: dict[str, tuple[int, int]] = {}
        self._cached: tuple[int, bytes] | None = None
        offset = 0
        for table in contents.manifest.tables:
            self._extents[table["file"]] = offset, offset + table["bytes"]
            offset += table["bytes"]

    def read(self, name: str) -> Iterator[bytes]:
        """Yield the bytes of a table file. Raise `DamagedFile` if a piece cannot be decoded."""
        position, end = self._extents[name]
        while position < end:
            before, start = divmod(position, self._layout.piece_bytes)
            length = min(end - position, self._layout.piece_bytes - start)
            yield self._piece(before + 1)[start : start + length]
            position += length

    def _piece(self, number: int) -> bytes:
        if self._cached is None or self._cached[0] != number:
            prefix = self._layout.prefix
            self._cached = number, decode_piece(piece_id(prefix, number), self._files.read(prefix, number))
        return self._cached[1]
