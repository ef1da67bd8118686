"""Encrypts and erasure codes a blob's segments, and adds the checksums that make frames of the fragments."""

from __future__ import annotations

import hashlib
import logging
import struct
from collections.abc import Sequence
from functools import cache
from types import ModuleType
from uuid import UUID

from dataplane.contracts.storage import ErasureProfile
from dataplane.crypto.envelope import SegmentCipher
from dataplane.erasure.codec import codec_for
from dataplane.erasure.frames import frame_head, shard_seed
from dataplane.erasure.native_coder import native_coder
from dataplane.transport.base import Buffer

logger = logging.getLogger("dataplane.shards.writing.frame_encoder")


class FrameEncoder:
    """Encodes the segments of one blob. It is thread-safe."""

    def __init__(self, blob_id: UUID, profile: ErasureProfile, cipher: SegmentCipher | None) -> None:
        self._codec = codec_for(profile)
        self._cipher = cipher
        self._seeds = [shard_seed(blob_id, index) for index in range(profile.shards)]

    def encode(self, first: int, segments: Sequence[bytes], *, ends: bool) -> dict[int, list[Buffer]]:
        """Return each shard's frames for the segments from index `first`. `ends` means that no segment follows."""
        native = native_coder()
        if segments and native and _passes_self_test(native) and (found := self._in_c(native, first, segments, ends)):
            return {shard: [frames] for shard, frames in enumerate(found)}
        return self._in_python(first, segments, ends)

    def _in_c(self, native: ModuleType, first: int, segments: Sequence[bytes], ends: bool) -> list[bytes] | None:
        key, binding = self._cipher.key_and_binding if self._cipher else (b"", b"")
        chunk_bytes = self._cipher.chunk_bytes if self._cipher else 0
        codec, seeds = self._codec, struct.pack(f"={len(self._seeds)}Q", *self._seeds)
        found: list[bytes] | None = native.frames(
            codec.profile.k, codec.parity_matrix, seeds, key, binding, chunk_bytes, first, tuple(segments), ends
        )
        return found

    def _in_python(self, first: int, segments: Sequence[bytes], ends: bool) -> dict[int, list[Buffer]]:
        frames: dict[int, list[Buffer]] = {}
        for index, segment in enumerate(segments, first):
            last = ends and index == first + len(segments) - 1
            coded = self._cipher.seal(index, segment, last=last) if self._cipher else segment
            for shard, fragment in enumerate(self._codec.encode(coded)):
                frames.setdefault(shard, []).extend((frame_head(self._seeds[shard], index, fragment), fragment))
        return frames


@cache
def _passes_self_test(native: ModuleType) -> bool:
    """Return whether the libraries that the extension has loaded give the same frames as the Python packages."""
    sample = hashlib.shake_128().digest(9001)
    encoder = FrameEncoder(UUID(int=1), ErasureProfile(4, 2), SegmentCipher(sample[:32], b"self-test", 4000))
    arguments = (7, [sample, sample[:5]], True)
    try:
        passed = encoder._in_c(native, *arguments) == list(map(b"".join, encoder._in_python(*arguments).values()))
    except TypeError:  # It was built from a version with other arguments.
        passed = False
    if not passed:
        logger.warning("The native encoder failed its self-test, so uploads are encoded without it")
    return passed
