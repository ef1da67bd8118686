"""Computes the layout of a body as segments, fragments and frames in shard files.

A body is split into segments of `segment_bytes`. The last can be shorter, and an empty body has none. Encryption adds
`SEAL_BYTES` to each chunk of a segment, or to the whole segment in a blob without chunks. The result is encoded into
k + m fragments of ceil(length / k) bytes. A shard file contains a header and one frame per segment, consisting of a
frame header and the fragment.
"""

from __future__ import annotations

from dataclasses import dataclass

from dataplane.contracts.storage import BlobRecord, ErasureProfile

SHARD_HEADER_BYTES = 64
FRAME_HEAD_BYTES = 20
SEAL_BYTES = 16
"""The size of the GCM tag that encryption adds to each chunk."""
CHUNK_BYTES = 64 << 10
"""The unit of encryption in new blobs, and therefore the least that a range has to read."""

ShardExtent = tuple[int, int, int]
"""A range of one shard file, as (shard index, offset, length)."""


@dataclass(frozen=True, slots=True)
class SegmentRange:
    """The byte range [start, stop) to read from segment `index`."""

    index: int
    start: int
    stop: int


@dataclass(frozen=True, slots=True)
class StripeLayout:
    """The layout of one blob."""

    size: int
    segment_bytes: int
    profile: ErasureProfile
    sealed: bool
    chunk_bytes: int = 0
    """See `BlobRecord.chunk_bytes`."""

    @classmethod
    def of(cls, blob: BlobRecord) -> StripeLayout:
        return cls(blob.size, blob.segment_bytes, blob.profile, blob.encryption is not None, blob.chunk_bytes)

    @property
    def segments(self) -> int:
        return -(-self.size // self.segment_bytes)

    @property
    def content_bytes(self) -> int:
        """The length of all segments as passed to the codec, which is what backups and tiers store."""
        full, rest = divmod(self.size, self.segment_bytes)
        return full * self._coded(self.segment_bytes) + self._coded(rest)

    def _coded(self, plain_bytes: int) -> int:
        if not self.sealed:
            return plain_bytes
        return plain_bytes + -(-plain_bytes // (self.chunk_bytes or self.segment_bytes)) * SEAL_BYTES

    def plain_bytes(self, index: int) -> int:
        """Return the plaintext length of a segment."""
        if not 0 <= index < self.segments:
            raise IndexError(f"segment {index} of {self.segments}")
        return min(self.segment_bytes, self.size - index * self.segment_bytes)

    def coded_bytes(self, index: int) -> int:
        """Return the length of a segment as passed to the codec, including any GCM tags."""
        return self._coded(self.plain_bytes(index))

    def fragment_bytes(self, index: int) -> int:
        return -(-self.coded_bytes(index) // self.profile.k)

    def is_last(self, index: int) -> bool:
        return index == self.segments - 1

    @property
    def full_frame_bytes(self) -> int:
        """The length of the frame for a full segment."""
        return FRAME_HEAD_BYTES + -(-self._coded(self.segment_bytes) // self.profile.k)

    def frame_offset(self, index: int) -> int:
        """Return the offset of a segment's frame, which is the same in every shard file."""
        return SHARD_HEADER_BYTES + index * self.full_frame_bytes

    def frame_bytes(self, index: int) -> int:
        return FRAME_HEAD_BYTES + self.fragment_bytes(index)

    @property
    def shard_bytes(self) -> int:
        """The length of each shard file."""
        if self.segments == 0:
            return SHARD_HEADER_BYTES
        last = self.segments - 1
        return self.frame_offset(last) + self.frame_bytes(last)

    def data_extents(self, start: int, stop: int) -> list[ShardExtent]:
        """Return the consecutive pieces of the bytes [start, stop) of an unencrypted blob."""
        return [extent for wanted in self.cover(start, stop) for extent in self.coded_extents(wanted)]

    def coded_extents(self, coded: SegmentRange) -> list[ShardExtent]:
        """Return the consecutive pieces of a range of a segment as it was passed to the codec."""
        size, begin = self.fragment_bytes(coded.index), self.frame_offset(coded.index) + FRAME_HEAD_BYTES
        extents = []
        for shard in range(coded.start // size, -(-coded.stop // size)):
            offset = max(0, coded.start - shard * size)
            extents.append((shard, begin + offset, min(size, coded.stop - shard * size) - offset))
        return extents

    def coded_chunks(self, wanted: SegmentRange) -> SegmentRange:
        """Return the range of the encrypted segment that has the chunks of a plaintext range."""
        size = self.chunk_bytes or self.segment_bytes
        start, stop = wanted.start // size * (size + SEAL_BYTES), -(-wanted.stop // size) * (size + SEAL_BYTES)
        return SegmentRange(wanted.index, start, min(stop, self.coded_bytes(wanted.index)))

    def cover(self, start: int, stop: int) -> list[SegmentRange]:
        """Return the segment ranges that make up the byte range [start, stop)."""
        if not 0 <= start <= stop <= self.size:
            raise ValueError(f"the range [{start}, {stop}) does not lie within {self.size} bytes")
        if start == stop:
            return []
        first, last = start // self.segment_bytes, (stop - 1) // self.segment_bytes
        return [
            SegmentRange(
                index,
                start - index * self.segment_bytes if index == first else 0,
                stop - index * self.segment_bytes if index == last else self.segment_bytes,
            )
            for index in range(first, last + 1)
        ]
