"""Finds and updates the replicas in a remote bucket with ordinary S3 requests."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from anvil.s3 import protocol
from anvil.s3.errors import MalformedResponse
from dataplane.contracts.buckets import LockMode, Retention
from dataplane.contracts.objects import LINK_METADATA
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.replication.attempt import ReplicationAttempt, ReplicationError
from dataplane.replication.remote_requests import VERSION_ID, RemoteBucketClient, ReplicaRejectedError
from dataplane.replication.remote_target import (
    UNVERSIONED,
    ListedVersion,
    RemoteVersion,
    ReplicaWriteResult,
    VersionsNotKept,
)
from dataplane.replication.remote_uploads import ReplicaMetadata, put_object
from dataplane.replication.replica_state import ReplicaAttributes
from dataplane.replication.rules import REPLICA_OF

_PAGE_SIZE: Final = 200
"""The page size of version listings, which fits the response size limit even with the longest keys."""
_NO_ACLS: Final = ("AccessControlListNotSupported", "NotImplemented")
_DOCUMENTS: Final = {
    "tagging": ("GetObjectTagging", "Tagging"),
    "legal-hold": ("GetObjectLegalHold", "LegalHold"),
    "retention": ("GetObjectRetention", "Retention"),
}
"""For each subresource of an object, the operation that reads it and the end of its document's root tag."""


class _FeatureMissing(ReplicationError):
    """The remote does not have a subresource."""


class RemoteS3Bucket:
    """A replication destination in a remote S3 store. Implements `dataplane.replication.remote_target.RemoteBucket`."""

    def __init__(self, requests: RemoteBucketClient, metadata_of: ReplicaMetadata) -> None:
        self._requests = requests
        self._metadata_of = metadata_of
        self._refuses_version_ids = False

    async def find(self, attempt: ReplicationAttempt, version_id: str) -> RemoteVersion | None:
        # Only Anvil keeps the id that it is sent. The format proves nothing, as SeaweedFS's ids have it too.
        is_anvil = version_id == attempt.replica_id
        try:
            headers = await self._head(attempt.key, version_id)
        except ReplicaRejectedError as refusal:
            if refusal.status == 403:
                return RemoteVersion(version_id, None)
            if refusal.status == 405:  # S3 returns 405 for a delete marker.
                return RemoteVersion(version_id, ReplicaAttributes())
            if refusal.status == 404 and attempt.source is None and not is_anvil:  # Ceph and SeaweedFS return 404.
                return await self._find_in_listing(attempt.key, version_id)
            if refusal.status in (400, 404):  # A store returns 400 for an id in another store's format.
                return None
            raise
        if version_id != UNVERSIONED and headers.get(VERSION_ID) != version_id:  # The store has ignored the id.
            if is_anvil:
                return None
            raise VersionsNotKept
        is_original = is_anvil and headers.get("x-amz-replication-status") != ReplicationStatus.REPLICA
        # A link shows the ETag of its target, and with SSE-KMS the ETag is not the MD5.
        is_sealed = headers.get("x-amz-server-side-encryption", "AES256") != "AES256"
        has_own_etag = is_anvil and not is_sealed and f"x-amz-meta-{LINK_METADATA}" not in headers
        etag = headers.get("etag", "").strip('"') if has_own_etag else ""
        return RemoteVersion(version_id, _parse_attributes(headers), is_original, etag)

    async def _head(self, key: str, version_id: str) -> Mapping[str, str]:
        """Return the headers of a version, or those of the current object if the store has no versions."""
        try:
            return (await self._requests.send("HeadObject", "HEAD", key, {"versionId": version_id})).headers
        except ReplicaRejectedError as refusal:
            if refusal.status != 501 and (refusal.status, version_id) != (400, UNVERSIONED):
                raise
        self._refuses_version_ids = True
        headers = (await self._requests.send("HeadObject", "HEAD", key)).headers
        return {name.lower(): value for name, value in headers.items() if name.lower() != VERSION_ID}

    async def _find_in_listing(self, key: str, version_id: str) -> RemoteVersion | None:
        with suppress(ReplicaRejectedError):
            async for each in self.versions(key):
                if each.version_id == version_id:
                    return RemoteVersion(version_id, ReplicaAttributes())
        return None

    async def versions(self, key: str) -> AsyncIterator[ListedVersion]:
        query = protocol.versions_query(key, limit=_PAGE_SIZE)
        while True:
            try:
                response = await self._requests.send("ListObjectVersions", "GET", "", query)
            except ReplicaRejectedError as refusal:
                if refusal.status == 501:  # A store without versioning overwrites the replica.
                    return
                raise
            page = self._requests.parse("ListObjectVersions", response, protocol.read_versions)
            of_key = [entry for entry in page.versions if entry.key == key]
            for entry in of_key:
                if entry.modified is protocol.UNKNOWN_TIME:
                    raise self._requests.invalid_response_error("ListObjectVersions")
                yield ListedVersion(entry.id or UNVERSIONED, entry.modified, entry.is_marker, entry.etag, entry.size)
            is_last = not page.is_truncated or len(of_key) < len(page.versions)
            if is_last or page.next_version == query.get("version-id-marker"):
                return
            query |= page.markers

    async def is_deleted(self, key: str) -> bool:
        try:
            await self._requests.send("HeadObject", "HEAD", key)
        except ReplicaRejectedError as refusal:
            if refusal.status == 404:
                return True
            raise
        return False

    async def put(self, attempt: ReplicationAttempt, storage_class: str) -> ReplicaWriteResult:
        try:
            if attempt.source is not None:
                return await put_object(self._requests, attempt, attempt.source, storage_class, self._metadata_of)
            headers = {REPLICA_OF: attempt.replica_id}
            response = await self._requests.send("DeleteObject", "DELETE", attempt.key, headers=headers)
        except ReplicaRejectedError as refusal:
            if refusal.code == "PreconditionFailed":  # Another Anvil has the version from an earlier attempt.
                return ReplicaWriteResult(None)
            raise
        return ReplicaWriteResult(response.headers.get(VERSION_ID) or UNVERSIONED)

    async def lacks_tags(self, key: str, version_id: str, tags: Mapping[str, str]) -> bool:
        try:
            document = await self._read(key, version_id, "tagging")
        except _FeatureMissing:
            return bool(tags)
        return document is not None and protocol.read_tags(document) != tags

    async def put_tags(self, key: str, version_id: str, tags: Mapping[str, str]) -> bool:
        query = self._query("tagging", version_id)
        body, headers = protocol.tagging_body(tags.items()), {REPLICA_OF: "tags"}
        try:
            await self._read(key, version_id, "tagging")
            await self._requests.put_document("PutObjectTagging", key, query, body, headers)
        except _FeatureMissing:
            return not tags
        except ReplicaRejectedError as refusal:
            if not refusal.is_unsupported:
                raise
            return not tags
        return not tags or not await self.lacks_tags(key, version_id, tags)

    async def put_legal_hold(self, key: str, version_id: str, *, on: bool) -> None:
        document = protocol.legal_hold_body(on=on)
        try:
            await self._read(key, version_id, "legal-hold")
            await self._requests.put_document(
                "PutObjectLegalHold", key, self._query("legal-hold", version_id), document
            )
        except _FeatureMissing:
            if on:
                raise
        except ReplicaRejectedError as refusal:
            # Without object lock, there is no hold to remove.
            if on or refusal.code not in ("InvalidRequest", "NotImplemented"):
                raise

    async def put_retention(self, key: str, version_id: str, retention: Retention, *, bypass_governance: bool) -> None:
        document = protocol.retention_body(retention.mode, protocol.timestamp(retention.until))
        headers = {"x-amz-bypass-governance-retention": "true"} if bypass_governance else {}
        await self._read(key, version_id, "retention")
        await self._requests.put_document(
            "PutObjectRetention", key, self._query("retention", version_id), document, headers
        )

    async def put_acl(self, key: str, version_id: str, canned: str) -> bool:
        headers = {"x-amz-acl": canned or "private"}
        try:
            await self._requests.send("PutObjectAcl", "PUT", key, self._query("acl", version_id), headers=headers)
        except ReplicaRejectedError as refusal:
            if canned and (refusal.status == 403 or refusal.code in _NO_ACLS or refusal.is_unsupported):
                return False
            if refusal.code not in _NO_ACLS:  # Without ACLs, there is no public grant to remove.
                raise
        return True

    def _query(self, subresource: str, version_id: str) -> dict[str, str]:
        if self._refuses_version_ids and version_id == UNVERSIONED:
            return {subresource: ""}
        return {subresource: "", "versionId": version_id}

    async def _read(self, key: str, version_id: str, subresource: str) -> bytes | None:
        """Return a version's document, which is empty if there is none, or None if the key may not read it.

        Raises `_FeatureMissing`. Call this before writing the document, because a store that ignores the subresource
        would replace the object with it.
        """
        operation, root_tag = _DOCUMENTS[subresource]
        try:
            response = await self._requests.send(operation, "GET", key, self._query(subresource, version_id))
        except ReplicaRejectedError as refusal:
            if not refusal.is_unsupported:
                return None if refusal.status == 403 else b""
        else:
            with suppress(MalformedResponse):
                if protocol.read_document(response.body).tag.endswith(root_tag):
                    return response.body
            if "etag" not in response.headers:  # It is not the object. Ceph sends no body for tags that it has lost.
                return b""
        raise _FeatureMissing(f"The remote has no object lock ({operation} fails). Replicate to a store that has.")


def _parse_attributes(headers: Mapping[str, str]) -> ReplicaAttributes:
    try:
        until = datetime.fromisoformat(headers["x-amz-object-lock-retain-until-date"]).astimezone(UTC)
        retention = Retention(LockMode(headers["x-amz-object-lock-mode"]), until)
    except KeyError, ValueError:
        retention = None
    tags = "" if headers.get("x-amz-tagging-count", "0") == "0" else "unknown"
    return ReplicaAttributes(headers.get("x-amz-object-lock-legal-hold") == "ON", retention, tags=tags)
