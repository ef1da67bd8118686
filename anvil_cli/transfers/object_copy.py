"""Copies objects, either on the server or, between different stores or accounts, through this machine."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode

from anvil.s3.client import ObjectPath, S3Client, StoredObject, UploadHandle, decode_header
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import CommandFailed, FatalError, MalformedResponse, S3ResponseError
from anvil.s3.part_plan import SMALL_BYTES, PartRange, plan_parts
from anvil.s3.protocol import CONTENT_HEADERS, LINK_HEADER, MAX_COPY_BYTES, StoredPart, is_unsupported
from anvil_cli.transfers.download import Downloader, read_span
from anvil_cli.transfers.upload import ProgressCallback, Uploader, UploadResult

_KMS_HEADERS: Final = ("x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id")
_EXTRACT_PREFIXES: Final = ("x-amz-meta-snowball-auto-extract", "x-amz-meta-minio-snowball-")
"""Prefixes of metadata that Anvil and MinIO take as a command when it comes with an upload."""
_WITHOUT_TAGS: Final = "add --no-tags to copy it without them"
_NO_TAGS: Final = f"the target does not support tags: {_WITHOUT_TAGS}"


class ObjectCopier(NamedTuple):
    source: S3Client
    uploader: Uploader
    advance: ProgressCallback
    notice: Callable[[str], None]
    content_type: str = ""
    """The content type to use instead of the source's, if set."""
    copies_tags: bool = True
    moves: bool = False

    def copy(
        self, place: ObjectPath, found: StoredObject, target: ObjectPath, description: BufferedResponse | None = None
    ) -> UploadResult:
        """Copy the object only if it still has the ETag of `found`. `description` is its reply to HEAD, if known."""
        # Endpoints compare by URL, region and credential: the target's credential must also read the source.
        is_one_account = self.source.connection.endpoint == self.uploader.store.connection.endpoint
        if is_one_account and (found.size or not place.key.endswith("/")):  # SeaweedFS cannot copy a folder marker.
            try:
                return self._copy(place, found, target, description, is_server_side=True)
            except S3ResponseError as error:
                # SeaweedFS also fails the condition for an unchanged multipart object. GET checks it correctly.
                if error.http_status != 412:
                    raise
        return self._copy(place, found, target, description, is_server_side=False)

    def _copy(
        self,
        place: ObjectPath,
        found: StoredObject,
        target: ObjectPath,
        description: BufferedResponse | None,
        *,
        is_server_side: bool,
    ) -> UploadResult:
        store = self.uploader.store
        is_one_request = is_server_side and found.size <= MAX_COPY_BYTES
        if description is None and (not is_one_request or self.content_type):
            description = self.source.head(place)[1]
        headers = self._storage_headers(place, target, description) if description is not None and self.moves else {}
        if is_one_request:
            if not self.copies_tags:
                headers["x-amz-tagging-directive"] = "REPLACE"
            if description is not None and self.content_type:
                headers |= {**self._attributes(description), "x-amz-metadata-directive": "REPLACE"}
            etag = store.copy(place, target, found.etag, headers)
            self.advance(found.size)
            return UploadResult(found.size, etag)
        assert description is not None
        headers |= self._attributes(description)
        if tags := self._tags(place, description):
            self._require_tag_support(target)
            headers["x-amz-tagging"] = urlencode(tags, quote_via=quote)
        try:
            if found.size <= SMALL_BYTES:
                body = Downloader(self.source, self.uploader.workers).small(place, found)
                written = self.uploader.whole(body, target, headers, self.advance)
            else:
                # MinIO cannot add a checksum to a part that it copies.
                upload = (store.start_upload if is_server_side else self.uploader.start)(target, headers)
                written = self._copy_multipart(place, found, upload, is_server_side)
        except S3ResponseError as error:
            if tags and is_unsupported(error.http_status, str(error)) and "tagging" in str(error).lower():
                raise CommandFailed(_NO_TAGS) from error
            raise
        if tags:
            self._require_tags(target, tags)
        return written

    def _copy_multipart(
        self, place: ObjectPath, found: StoredObject, upload: UploadHandle, is_server_side: bool
    ) -> UploadResult:
        def send(span: PartRange) -> StoredPart:
            if is_server_side:
                part = self.uploader.store.copy_part(place, upload, span, found.etag)
            elif span.length <= SMALL_BYTES:
                part = self.uploader.part(upload, span.number, read_span(self.source, place, found, span))
            else:
                return self._copy_part_via_file(place, found, upload, span)
            self.advance(span.length)
            return part

        try:
            return self.uploader.complete(upload, self.uploader.workers.parts(send, plan_parts(found.size)))
        except BaseException:
            self.uploader.abort(upload)
            raise

    def _copy_part_via_file(
        self, place: ObjectPath, found: StoredObject, upload: UploadHandle, span: PartRange
    ) -> StoredPart:
        """Relay one part of a very large object, which can have up to 5 GiB, without holding it in memory."""
        end = span.start + span.length
        import tempfile  # noqa: PLC0415 - slow to load, and few copies need it

        with tempfile.TemporaryFile() as file:
            for start in range(span.start, end, SMALL_BYTES):
                file.write(read_span(self.source, place, found, PartRange(1, start, min(SMALL_BYTES, end - start))))
            file.flush()
            return self.uploader.file_part(upload, file.fileno(), span._replace(start=0), self.advance)

    def _storage_headers(self, place: ObjectPath, target: ObjectPath, description: BufferedResponse) -> dict[str, str]:
        """Return the headers that keep the storage class and KMS key of an object that is moved within its bucket."""
        has_kms_key = description.header(_KMS_HEADERS[0]).startswith("aws:kms")
        names = ("x-amz-storage-class", *(_KMS_HEADERS if has_kms_key else ()))
        if place.bucket == target.bucket and self.source.connection.endpoint == self.uploader.store.connection.endpoint:
            return {name: value for name in names if (value := description.header(name))}
        if has_kms_key:
            self.notice("its KMS key is not kept: the default encryption of the target bucket applies")
        return {}

    def _attributes(self, description: BufferedResponse) -> dict[str, str]:
        """Return the headers that give a copy the attributes of its source.

        Metadata that would make the target create a link or unpack an archive is omitted.
        """
        headers = {}
        for spelled, value in description.headers.items():
            name = spelled.lower()
            if name == LINK_HEADER:
                self.notice(f"copied as an ordinary object, without the metadata anvil-link = {value!r}")
            elif name.startswith(_EXTRACT_PREFIXES):
                self.notice(f"copied without the metadata {name.removeprefix('x-amz-meta-')}, which would unpack it")
            elif name in CONTENT_HEADERS or name.startswith("x-amz-meta-"):
                headers[name] = decode_header(value)
        if self.content_type:
            headers["content-type"] = self.content_type
        return headers

    def _tags(self, place: ObjectPath, description: BufferedResponse) -> dict[str, str]:
        if not self.copies_tags or description.header("x-amz-tagging-count") in ("", "0"):
            return {}
        try:
            return self.source.tags(place)
        except FatalError:
            raise
        except S3ResponseError as error:
            raise CommandFailed(f"its tags cannot be read ({error}): {_WITHOUT_TAGS}") from error

    def _require_tag_support(self, target: ObjectPath) -> None:
        """Fail before the copy if the target would drop its tags, as Garage does. A second sync would skip the copy."""
        try:
            self.uploader.store.connection.request("GET", f"/{target}", {"tagging": ""}, headers={"range": "bytes=0-0"})
        except S3ResponseError as error:
            if is_unsupported(error.http_status, str(error)):
                raise CommandFailed(_NO_TAGS) from error

    def _require_tags(self, target: ObjectPath, tags: Mapping[str, str]) -> None:
        """Raise `CommandFailed` if the target did not store the tags. If reading them is denied, assume that it did."""
        store, is_readable = self.uploader.store, False
        try:
            if store.tags(target) == tags:
                return
            is_readable = True
            store.put_tags(target, tags)  # Ceph 16 loses the tags of a multipart upload.
            if store.tags(target) == tags:
                return
        except MalformedResponse:
            pass
        except S3ResponseError as error:
            if error.http_status == 403 and not is_readable:
                return
        raise CommandFailed(f"the content was copied, but the target did not keep the tags: {_WITHOUT_TAGS}")
