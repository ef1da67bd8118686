"""Writes, reads and deletes encrypted copies in the bucket of one tier."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import aclosing, suppress
from typing import Final
from uuid import uuid4

from anvil.s3.errors import MalformedResponse
from anvil.s3.protocol import read_versions, versions_query
from dataplane.contracts.objects import ARCHIVE_CLASSES
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import TierCopyDamaged, TierUnavailable
from dataplane.metadata.models import TierRow
from dataplane.runtime.piece_buffer import in_blocks
from dataplane.telemetry import metrics
from dataplane.tiers.layout import BLOCK_BYTES, FORMAT, SEALED_BLOCK_BYTES, CopyLayout, RemoteExtent
from dataplane.tiers.remote_rules import announced_expiry, harmful_rule
from dataplane.tiers.requests import RemoteObjectMissing, TierRequests
from dataplane.tiers.retries import CHECK, PATIENT, RetryLimits
from dataplane.tiers.secrets import TierSecrets
from dataplane.tiers.versioning import VersioningEvidence
from dataplane.transport.remote_s3 import RemoteResponse, RemoteResponseError, RemoteS3Client

_TEST_OBJECT_BYTES: Final = 1024
_VERSIONS_PER_PAGE: Final = 100


class TierBucket:
    """One revision of a tier. All methods raise `TierUnavailable`, and reads also `TierCopyDamaged`."""

    def __init__(
        self, client: RemoteS3Client, tier: TierRow, secrets: TierSecrets, limits: RetryLimits = PATIENT
    ) -> None:
        """Create the bucket. The `limits` apply to reads and deletions."""
        self.tier = tier
        self.refuses_writes = False
        """Whether the last upload failed at the remote."""
        self.versioning = VersioningEvidence()
        self.lifecycle_problem = ""
        """The evidence that the bucket takes data away. It lasts until the tier is resumed or changed."""
        self.hides_rules = False
        """Whether the store has refused to show the lifecycle rules."""
        self._requests = TierRequests(client, tier, secrets.secret_key)
        self.outage = self._requests.outage
        self._data_key = secrets.data_key
        self._limits = limits
        self._upload_headers = {"x-amz-storage-class": tier.remote_class} if tier.remote_class else {}

    def close(self) -> None:
        self.outage.stop_probing()

    async def write(self, copy: CopyLayout, content: AsyncGenerator[bytes]) -> None:
        """Encrypt and upload the content. Errors of `content` propagate."""
        async with aclosing(in_blocks(content, BLOCK_BYTES)) as blocks:
            for extent in copy.objects():
                body = self._encrypt(copy, extent, blocks)
                try:
                    response = await self._requests.upload(extent.key, self._upload_headers, body, len(extent.span))
                except TierUnavailable:
                    self.refuses_writes = True
                    raise
                self.versioning.record_upload(response.headers)
                self._record_lifecycle(response.headers)
                metrics.TIER_BYTES.labels(self.tier.name, "sent").inc(len(extent.span))
        self.refuses_writes = False

    async def read(
        self, copy: CopyLayout, start: int, stop: int, limits: RetryLimits | None = None
    ) -> AsyncGenerator[bytes]:
        """Yield the authenticated bytes [start, stop) of the content. Close the iterator."""
        cipher = copy.cipher(self._data_key)
        for extent in copy.extents(start, stop):
            async with aclosing(in_blocks(self._download(extent, limits), SEALED_BLOCK_BYTES)) as blocks:
                for index in extent.blocks:
                    try:
                        block = cipher.open(index, await anext(blocks, b""), last=index == copy.blocks - 1)
                    except DecryptionError:
                        raise self._damage(extent, "has been changed or truncated") from None
                    offset = index * BLOCK_BYTES
                    yield block[max(0, start - offset) : stop - offset]

    async def verify(self, copy: CopyLayout, limits: RetryLimits | None = None) -> None:
        """Read and authenticate the whole copy."""
        async with aclosing(self.read(copy, 0, copy.size, limits)) as blocks:
            async for _ in blocks:
                pass

    async def verify_presence(self, copy: CopyLayout, limits: RetryLimits | None = None) -> None:
        """Check that the copy's objects exist, have the right lengths and can be read, by fetching their last byte."""
        for extent in copy.objects():
            end = RemoteExtent(extent.key, extent.blocks, range(extent.span.stop - 1, extent.span.stop + 1))
            if sum([len(piece) async for piece in self._download(end, limits)]) != 1:
                raise self._damage(extent, "has the wrong length")

    async def delete(self, copy: CopyLayout) -> None:
        for extent in copy.objects():
            deleted, is_purged = await self._delete(extent.key, self._limits)
            self.versioning.record_deletion(deleted, is_purged=is_purged)

    async def check_reads(self) -> None:
        """Check that the bucket exists, accepts the key, and reports a missing object as such."""
        with suppress(TierCopyDamaged):
            await self.verify_presence(CopyLayout(uuid4(), uuid4(), 1), CHECK)

    async def check_writes(self) -> None:
        """Write, read and delete a small object. This also shows whether the bucket keeps deleted objects."""
        copy = CopyLayout(uuid4(), uuid4(), _TEST_OBJECT_BYTES)
        [extent] = copy.objects()
        body = copy.cipher(self._data_key).seal(0, os.urandom(copy.size), last=True)
        path = self._requests.path(extent.key)
        written = await self._requests.send(
            "PutObject", "PUT", path, limits=CHECK, headers=self._upload_headers, body=body
        )
        self.refuses_writes = False
        self._record_lifecycle(_headers(written))
        try:
            await self.verify(copy, CHECK)
            await self.verify_presence(copy, CHECK)
        finally:
            deleted, is_purged = await self._delete(extent.key, CHECK)
            for version_id in self.versioning.record_test(_headers(written), deleted, is_purged=is_purged):
                await self._delete_version(path, version_id, CHECK)  # The key may only lack the right to list them.

    async def check_versioning(self) -> None:
        """Ask for the bucket's versioning status, unless the store has refused to tell it before."""
        if not self.versioning.is_status_refused:
            response = await self._ask("GetBucketVersioning", {"versioning": ""})
            self.versioning.record_status(None if response is None else response.body)

    async def responding_host(self) -> str:
        """Return the `x-amz-id-2` of a response. An Anvil node sends its ID there."""
        query = {"list-type": "2", "prefix": self.tier.prefix, "max-keys": "1"}
        return _headers(await self._ask("ListObjectsV2", query)).get("x-amz-id-2", "")

    async def check_lifecycle(self, sample: CopyLayout | None = None) -> None:
        """Update `lifecycle_problem` from the bucket's rules, or from the `sample` if the key may not read them."""

        def record_refusal(error: RemoteResponseError) -> bool:
            self.hides_rules = error.code != "NoSuchLifecycleConfiguration"
            return True

        if not self.hides_rules:
            operation, path = "GetBucketLifecycleConfiguration", f"/{self.tier.bucket}"
            rules = await self._requests.send(
                operation, "GET", path, {"lifecycle": ""}, limits=CHECK, tolerates=record_refusal
            )
            if rules is not None and (rule := harmful_rule(rules.body, f"{self.tier.prefix}{FORMAT}/")) is not None:
                self.lifecycle_problem = f"its lifecycle rule {rule!r:.100} would expire or archive the tier's data"
        if self.hides_rules and sample is not None:
            path = self._requests.path(next(iter(sample.objects())).key)
            head = await self._requests.send("HeadObject", "HEAD", path, limits=CHECK, tolerates=lambda _: True)
            self._record_lifecycle(_headers(head))

    async def require_lasting(self, sample: CopyLayout | None = None) -> None:
        """Raise `TierUnavailable` if the bucket must not be given the only copy of anything."""
        if not self.lifecycle_problem:
            await self.check_lifecycle(sample)
        if self.lifecycle_problem:
            raise TierUnavailable(
                self.tier.name,
                f"no data moves to the bucket {self.tier.bucket!r}, because {self.lifecycle_problem}. Remove that rule "
                f"at once, and run `anvil admin tiers resume {self.tier.name}` and `anvil verify`",
            )

    def _record_lifecycle(self, headers: Mapping[str, str]) -> None:
        if self.lifecycle_problem:
            return
        if expiry := announced_expiry(headers.get("x-amz-expiration", "")):
            self.lifecycle_problem = f"its lifecycle rule would expire the tier's data ({expiry})"
        elif headers.get("x-amz-storage-class") in ARCHIVE_CLASSES or "x-amz-archive-status" in headers:
            self.lifecycle_problem = "one of its rules has archived the tier's data"

    async def _ask(self, operation: str, query: Mapping[str, str]) -> RemoteResponse | None:
        """Read something about the bucket, or return None if the store refuses."""
        path = f"/{self.tier.bucket}"
        return await self._requests.send(operation, "GET", path, query, limits=CHECK, tolerates=lambda _: True)

    async def _encrypt(
        self, copy: CopyLayout, extent: RemoteExtent, blocks: AsyncIterator[bytes]
    ) -> AsyncGenerator[bytes]:
        cipher = copy.cipher(self._data_key)
        for index in extent.blocks:
            yield cipher.seal(index, await anext(blocks, b""), last=index == copy.blocks - 1)

    async def _download(self, extent: RemoteExtent, limits: RetryLimits | None) -> AsyncGenerator[bytes]:
        try:
            async with aclosing(self._requests.download(extent.key, extent.span, limits or self._limits)) as pieces:
                async for piece in pieces:
                    yield piece
        except RemoteObjectMissing:
            raise self._damage(extent, "is missing or truncated") from None

    async def _delete(self, key: str, limits: RetryLimits) -> tuple[Mapping[str, str], bool]:
        """Delete an object with all its versions. Return the first response's headers, and whether nothing is left."""
        path = self._requests.path(key)
        # Unlike S3, some stores report a key that is already gone.
        response = await self._requests.send(
            "DeleteObject", "DELETE", path, limits=limits, tolerates=lambda error: error.code == "NoSuchKey"
        )
        headers = _headers(response)
        return headers, not self.versioning.may_have_versions(headers) or await self._purge(key, limits)

    async def _purge(self, key: str, limits: RetryLimits) -> bool:
        """Delete the versions and markers of an object. Return False if the store refuses."""
        name, deleted = f"{self.tier.prefix}{key}", set[str]()
        query = versions_query(name, limit=_VERSIONS_PER_PAGE)
        while True:
            response = await self._requests.send(
                "ListObjectVersions", "GET", f"/{self.tier.bucket}", query, limits=limits, tolerates=lambda _: True
            )
            try:
                page = read_versions(b"" if response is None else response.body)
            except MalformedResponse:
                return False
            if page.root_tag != "ListVersionsResult":  # Google Cloud Storage lists versions in a format of its own.
                return False
            versions = [each for each in page.versions if each.key == name]
            for version in sorted(versions, key=lambda each: each.is_marker):
                if version.id in deleted or not await self._delete_version(
                    self._requests.path(key), version.id, limits
                ):
                    return False
                deleted.add(version.id)
            if not page.is_truncated or len(versions) < _VERSIONS_PER_PAGE:
                return True

    async def _delete_version(self, path: str, version_id: str, limits: RetryLimits) -> bool:
        """Return whether the version is gone. A retention or a missing permission prevents that."""
        is_gone = True

        def record_refusal(error: RemoteResponseError) -> bool:
            nonlocal is_gone
            is_gone = error.status == 404
            return True

        query = {"versionId": version_id}
        await self._requests.send("DeleteObject", "DELETE", path, query, limits=limits, tolerates=record_refusal)
        return is_gone

    def _damage(self, extent: RemoteExtent, problem: str) -> TierCopyDamaged:
        return TierCopyDamaged(self.tier.name, f"its object {self._requests.path(extent.key)[1:]} {problem}")


def _headers(response: RemoteResponse | None) -> Mapping[str, str]:
    return {} if response is None else response.headers
