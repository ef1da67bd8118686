"""Decides which new objects are compressed."""

from __future__ import annotations

from dataclasses import dataclass
from fnmatch import fnmatchcase

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectAttributes


@dataclass(frozen=True, slots=True)
class CompressionDefault:
    """The objects that are compressed in buckets without a setting of their own."""

    patterns: tuple[str, ...] = ()
    """The lowercase entries of COMPRESS_OBJECTS. One with a slash matches content types, any other the end of a key."""
    includes_sse_s3: bool = False

    def selects(self, bucket: BucketRecord, key: str, attributes: ObjectAttributes) -> bool:
        if attributes.seal is not None:
            return False
        if bucket.compression is not None:
            return bucket.compression
        if not self.patterns or (attributes.requests_sse_s3 and not self.includes_sse_s3):
            return False
        content_type = attributes.headers.content_type.partition(";")[0].strip().lower()
        return any(
            fnmatchcase(content_type, pattern) if "/" in pattern else key.lower().endswith(pattern.removeprefix("*"))
            for pattern in self.patterns
        )
