"""Verifies a bucket before its other copy is deleted, which may be the only intact one."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

from dataplane.jobs.verify.recheck import create_verifier
from dataplane.jobs.verify.verdicts import VerifyDepth
from dataplane.jobs.verify.verify import VerifiedBucket
from dataplane.metadata.database.pool import MetadataPool
from dataplane.shards.reading.reader import ShardReader


async def find_unreadable(pool: MetadataPool, reader: ShardReader, bucket_id: int) -> str | None:
    """Return the key of a version or upload that this region cannot read, or None."""
    with ThreadPoolExecutor(1, thread_name_prefix="digest") as digests:
        verifier = create_verifier(pool, reader, VerifyDepth.FRAMES, digests)
        async for finding in verifier.run(VerifiedBucket(bucket_id, "")):
            if not finding.verdict.is_readable:
                return finding.key
    return None
