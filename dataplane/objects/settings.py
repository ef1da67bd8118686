"""The limits and configurable settings of the storage engine."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.storage import ErasureProfile
from dataplane.objects.compression.policy import CompressionDefault

MAX_PARTS: Final = 10_000
MAX_PART_BYTES: Final = 5 << 30
MAX_OBJECT_BYTES: Final = MAX_PARTS * MAX_PART_BYTES
"""The maximum object size, 48.8 TiB. Like the two part limits, it is the same as in S3."""


@dataclass(frozen=True, slots=True)
class ObjectSettings:
    inline_bytes: int = 64 << 10
    """The maximum size of a body stored in its version row (INLINE_OBJECT_BYTES). With 0, only empty ones are."""
    encrypt_at_rest: bool = True
    digest_threads: int = 4
    """The number of threads that compute MD5 and SHA digests, shared by all writes in the process."""
    native_hashes: bool = True
    """Whether concurrent uploads are hashed together by native code, if it was built (NATIVE_READS)."""
    min_part_bytes: int = 5 << 20
    """The minimum size of each part of an upload except the last, as in S3."""
    compression: CompressionDefault = field(default_factory=CompressionDefault)
    max_parts: int = MAX_PARTS
    max_object_bytes: int = MAX_OBJECT_BYTES
    class_profiles: Mapping[str, ErasureProfile] = field(default_factory=dict)
    """The erasure coding profiles of the storage classes that have their own (STORAGE_CLASS_PROFILES)."""

    def profile_for(self, bucket: BucketRecord, storage_class: str) -> ErasureProfile | None:
        """Return the erasure coding profile of the storage class, or else of the bucket.

        None selects the default from `dataplane.erasure.profile.LADDER`.
        """
        return self.class_profiles.get(storage_class, bucket.profile)
