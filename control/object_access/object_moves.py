"""Copies or moves one object. It replaces only a named object, and deletes only a source that equals its copy."""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final, NamedTuple
from urllib.parse import quote

from anvil.s3 import protocol
from anvil.s3.errors import S3ResponseError
from anvil.s3.protocol import LINK_HEADER, StoredPart
from anvil.s3.version_restore import acl_headers, metadata_headers, storage_headers, tag_headers
from control.object_access import details
from control.object_access.client import DELIMITER, BucketClient, GatewayError
from control.object_access.locks import parse_lock_headers
from control.store_access import StoreTimeout

_ENCRYPTION: Final = "x-amz-server-side-encryption"
_CHANGED: Final = "It was changed meanwhile, so it was kept."
_TAKEN: Final = "Another object has appeared or changed under the new name, so both were kept."


class Side(NamedTuple):
    """The source bucket or the target bucket."""

    objects: BucketClient
    versioning: str
    has_default_encryption: bool = False


class PartialCopy(NamedTuple):
    """The state of a copy in parts, which takes several steps."""

    key: str
    upload_id: str
    digest: str
    """The digest of the source when the copy began."""
    copied_bytes: int


class _Source(NamedTuple):
    key: str
    headers: Mapping[str, str]
    tags: Mapping[str, str]
    acl: Mapping[str, str]
    """The headers that give a copy the same tags, and the same ACL."""

    @property
    def size(self) -> int:
        return int(self.headers.get("content-length", 0))

    @property
    def digest(self) -> str:
        version = [self.headers.get(name) for name in ("etag", "last-modified", "x-amz-version-id")]
        state = [version, metadata_headers(self.headers), self.tags, self.acl]
        return hashlib.sha256(json.dumps(state, sort_keys=True).encode()).hexdigest()


@dataclass(frozen=True, slots=True)
class ObjectMover:
    source: Side
    target: Side
    moves: bool
    max_copy_bytes: int = protocol.MAX_COPY_BYTES

    @property
    def is_one_bucket(self) -> bool:
        return self.source.objects.bucket == self.target.objects.bucket

    @property
    def renames(self) -> bool:
        """Whether the store can change the key in one transaction, which needs no space."""
        return self.moves and self.is_one_bucket and self.source.versioning == "unversioned"

    def transfer(
        self, key: str, new_key: str, *, size: int, replaces: str, begun: PartialCopy | None, deadline: float
    ) -> PartialCopy | None:
        """Copy or move an object of the listed `size`. Return a state to continue from if that outlasts `deadline`.

        `replaces` is the ETag of the object that may be replaced, or "". Raises `GatewayError` and `S3ResponseError`.
        """
        condition = {"if-match": f'"{replaces}"'} if replaces else {"if-none-match": "*"}
        is_folder = key.endswith(DELIMITER) and not size
        is_there = is_folder and details.current_etag(self.target.objects, new_key) is not None
        if replaces and not size and self.is_one_bucket and self._link_target(key) == new_key:
            raise _conflict("It is a link to the object that it would replace, so both were kept.")
        if self.renames and not is_there:
            self._rename(key, new_key, condition)
            return None
        found = self._read(key)
        if is_there and found.size:
            raise _conflict(_CHANGED)
        self._require_harmless(found, new_key)
        is_link = not size and LINK_HEADER in found.headers
        if is_link:
            self._copy_link(found, new_key, condition)
        elif found.size > self.max_copy_bytes:
            if unfinished := self._copy_in_parts(found, new_key, condition, begun, deadline):
                return unfinished
        elif not is_there:
            self._write("PUT", new_key, {}, self._attributes(found) | self._source_headers(found) | condition)
        if self.moves:
            self._delete(found, is_link=is_link)
        return None

    def abandon(self, new_key: str, upload_id: str) -> None:
        """Free the parts of a copy. If that fails, they are listed with the bucket's unfinished uploads."""
        with suppress(S3ResponseError):
            self.target.objects.send("DELETE", new_key, {"uploadId": upload_id})

    def _rename(self, key: str, new_key: str, condition: Mapping[str, str]) -> None:
        headers = {**condition, "x-amz-rename-source": quote(key)}
        try:
            self._write("PUT", new_key, {"renameObject": ""}, headers, source_right="delete")
        except S3ResponseError as error:
            if error.code == "InvalidRequest":
                self._read(key)  # Raises a clearer message for SSE-C.
            raise

    def _link_target(self, key: str) -> str | None:
        return details.link_target(self.source.objects, details.describe(self.source.objects, key))

    def _read(self, key: str) -> _Source:
        objects = self.source.objects
        try:
            headers = objects.send("HEAD", key, {}).headers
        except S3ResponseError as error:
            reason = {
                400: "It cannot be read. If it is encrypted with SSE-C, copy it with a program that has its key.",
                404: "It no longer exists, or is a link whose target does not.",
            }.get(error.http_status, error.message)
            raise GatewayError(error.http_status, error.code, reason) from None
        # A copy must publish nothing, and another bucket could put a grant into effect that this one ignores.
        keeps_acl = self.moves and self.is_one_bucket
        return _Source(key, headers, tag_headers(objects, key), acl_headers(objects, key) if keeps_acl else {})

    def _require_harmless(self, found: _Source, new_key: str) -> None:
        if self.moves and parse_lock_headers(found.headers).is_locked:
            raise _conflict("It has a retention or legal hold, which would not move with it. Copy it instead.")
        if self.moves and self.source.versioning == "suspended":
            details.require_no_hidden_loss(self.source.objects, found.key)
        if self.target.versioning == "suspended":
            details.require_no_hidden_loss(self.target.objects, new_key)

    def _attributes(self, found: _Source) -> dict[str, str]:
        """Return what a copy keeps only on request. A named key stays, and otherwise the target's default applies."""
        headers = storage_headers(found.headers)
        if self.target.has_default_encryption and not self.is_one_bucket and headers.get(_ENCRYPTION) == "AES256":
            del headers[_ENCRYPTION]
        return {**headers, **found.acl}

    def _source_headers(self, found: _Source) -> dict[str, str]:
        named = protocol.copy_source_headers(self.source.objects.bucket, found.key)
        return named | {"x-amz-copy-source-if-match": found.headers["etag"]}

    def _copy_link(self, found: _Source, new_key: str, condition: Mapping[str, str]) -> None:
        if not self.is_one_bucket:
            raise _conflict("It is a link, which works only in its own bucket.")
        link = {LINK_HEADER: found.headers[LINK_HEADER], **found.tags, **found.acl, **protocol.content_md5(b"")}
        self._write("PUT", new_key, {}, {**link, **condition})

    def _copy_in_parts(
        self, found: _Source, new_key: str, condition: Mapping[str, str], begun: PartialCopy | None, deadline: float
    ) -> PartialCopy | None:
        """Copy at least one more part. The parts have their original sizes, so that the ETag stays the same."""
        if begun is None:
            headers = {**self._attributes(found), **metadata_headers(found.headers), **found.tags}
            upload_id = protocol.read_write_result(self._write("POST", new_key, {"uploads": ""}, headers)).upload_id
            begun = PartialCopy(found.key, upload_id, found.digest, 0)
        upload = {"uploadId": begun.upload_id}
        try:
            if begun.digest != found.digest:
                raise _conflict(_CHANGED)
            parts = self._stored_parts(new_key, upload)
            start = sum(part.size for part in parts)
            while start < found.size:
                parts.append(self._copy_part(found, new_key, upload, len(parts) + 1, start))
                start += parts[-1].size
                if start < found.size and time.monotonic() >= deadline:
                    return begun._replace(copied_bytes=start)
            body = protocol.complete_upload_body((part.number, part.etag, {}) for part in parts)
            self._write("POST", new_key, upload, condition, body)
        except GatewayError, S3ResponseError:
            self.abandon(new_key, begun.upload_id)
            raise
        return None

    def _stored_parts(self, new_key: str, upload: Mapping[str, str]) -> list[StoredPart]:
        parts: list[StoredPart] = []
        marker = "0"
        while marker:
            reply = self.target.objects.send("GET", new_key, {**upload, "part-number-marker": marker})
            page, marker = protocol.read_parts(reply.body)
            parts += page
        return parts

    def _copy_part(
        self, found: _Source, new_key: str, upload: Mapping[str, str], number: int, start: int
    ) -> StoredPart:
        part = {"partNumber": str(number)}
        length = int(self.source.objects.send("HEAD", found.key, part).headers["content-length"])
        span = {"x-amz-copy-source-range": f"bytes={start}-{start + length - 1}"}
        reply = self._write("PUT", new_key, {**upload, **part}, self._source_headers(found) | span)
        return StoredPart(number, length, protocol.read_write_result(reply).etag, "")

    def _write(
        self,
        method: str,
        new_key: str,
        query: Mapping[str, str],
        headers: Mapping[str, str],
        body: bytes = b"",
        *,
        source_right: str = "read",
    ) -> bytes:
        """Return only once the store has confirmed the write. The client raises for an error after the status 200."""
        try:
            return self.target.objects.send(
                method, new_key, query, {**headers, **protocol.ACCEPT_LATE_ERRORS}, body
            ).body
        except S3ResponseError as error:
            if error.code == "AccessDenied":
                target = f"{self.target.objects.bucket}/{new_key}"
                advice = f"You need the rights to {source_right} it and to write {target}."
                raise GatewayError(error.http_status, error.code, f"{error.message.rstrip('.')}. {advice}") from None
            if error.code != "PreconditionFailed":
                raise
        expected = headers.get("if-match", "").strip('"') or None
        is_taken = "partNumber" not in query and details.current_etag(self.target.objects, new_key) != expected
        raise _conflict(_TAKEN if is_taken else _CHANGED)

    def _delete(self, found: _Source, *, is_link: bool) -> None:
        if is_link:  # The headers describe the link's target.
            unchanged = {"x-amz-if-match-size": "0"}
        else:
            unchanged = {
                "if-match": found.headers["etag"],
                "x-amz-if-match-last-modified-time": found.headers["last-modified"],
            }
        try:
            if self._read(found.key).digest != found.digest:
                raise _conflict(_CHANGED)
            self.source.objects.send("DELETE", found.key, {}, unchanged)
        except S3ResponseError as error:
            raise SourceKept(_CHANGED if error.code == "PreconditionFailed" else error.message) from None
        except GatewayError as error:
            raise SourceKept(str(error)) from None
        except StoreTimeout:
            raise SourceKept("Check whether it still exists.", "its deletion was not confirmed in time") from None


class SourceKept(GatewayError):
    """A move has made the copy, and is not known to have deleted the source."""

    def __init__(self, reason: str, outcome: str = "not deleted") -> None:
        super().__init__(HTTPStatus.CONFLICT, "", f"It was copied, but {outcome}. {reason}")


def _conflict(reason: str) -> GatewayError:
    return GatewayError(HTTPStatus.CONFLICT, "", reason)
