"""The blocking client. Do not edit it: `make blocking-client` generates it from `async_client.py`."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Self

from anvil.client.connection.config import resolve_config
from anvil.client.connection.transport import GrpcTransport
from anvil.client.coordination import Coordination
from anvil.client.errors import AnvilError
from anvil.client.operations import buckets, objects, read, requests
from anvil.client.operations.bodies import Content, Progress
from anvil.client.operations.put import put
from anvil.client.operations.session import BlockingIoStrategy, ClientSession, iterate_sync, run_sync
from anvil.client.operations.watch import ChangeStream
from anvil.client.searching import Searching
from anvil.client.streams import Streams
from anvil.client.values import AccessToken, BucketInfo, Change, Deleted, Fetched, Folder, Lease, ObjectInfo, Written


class Client(Searching):
    """A blocking client for an Anvil store. It connects on the first call and can be shared between threads."""

    def __init__(
        self,
        endpoint: str | None = None,
        client_id: str | None = None,
        client_secret: str | None = None,
        *,
        session_token: str | None = None,
        token: str | None = None,
        scopes: Sequence[str] = (),
        ca_file: str | os.PathLike[str] | None = None,
        timeout: float = 30.0,
    ) -> None:
        """Create a client. By default it uses AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

        `client_id`, `client_secret`: an app's credential (its S3 keys), or STS credentials with `session_token`.
        `token`: a token from `access_token`, used instead of a credential.
        `scopes`: restricts the client as in `access_token`. Calls then carry tokens instead of the secret.
        `ca_file`: the certificates to trust for HTTPS instead of those of the system and of AWS_CA_BUNDLE.
        `timeout`: the limit in seconds for a call including its retries, or for a transfer without progress.
        """
        access = resolve_config(
            endpoint, client_id, client_secret, session_token=session_token, token=token, environ=os.environ
        )
        transport = GrpcTransport(access, scopes, Path(ca_file) if ca_file else None, timeout)
        self._session = ClientSession(transport, BlockingIoStrategy(), timeout)

    def bucket(self, name: str) -> Bucket:
        """Return a handle for the named bucket without sending a request."""
        return Bucket(self._session, name)

    def create_bucket(self, name: str, *, versioning: bool = False, exist_ok: bool = False, region: str = "") -> Bucket:
        """Create a bucket and return its handle. Raises `AlreadyExists` if the name is taken.

        `versioning`: retain overwritten and deleted objects.
        `exist_ok`: accept an existing bucket, unless it belongs to another tenant.
        `region`: the bucket's region instead of the endpoint's.
        """
        run_sync(buckets.create(self._session, name, versioning, exist_ok, region))
        return self.bucket(name)

    def buckets(self, prefix: str = "") -> Iterator[BucketInfo]:
        """Iterate over the buckets that the app may use, sorted by name."""
        return iterate_sync(buckets.list_all(self._session, prefix))

    def delete_bucket(self, name: str) -> None:
        """Delete a bucket. Raises `PreconditionFailed` if it is not empty."""
        run_sync(buckets.delete(self._session, name))

    def access_token(self, scopes: Sequence[str] = ()) -> AccessToken:
        """Return a token that gives another program restricted access for up to an hour.

        `scopes`: entries of the form `action|resource`, such as `object:read|photos/2026/*`. By default the token has
        all of the app's grants.
        """
        return run_sync(buckets.access_token(self._session, scopes))

    def close(self) -> None:
        """Close the client and cancel any calls in progress."""
        run_sync(self._session.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


class Bucket(Coordination, Streams):
    """A handle for working with the objects in a bucket. The client's `bucket` method returns one."""

    def __init__(self, session: ClientSession, name: str) -> None:
        self._session = session
        self.name = name

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.name!r})"

    def info(self) -> BucketInfo:
        """Return the bucket's properties. Raises `NotFound` if it does not exist."""
        return run_sync(buckets.info(self._session, self.name))

    def put(
        self,
        key: str,
        body: Content,
        *,
        if_absent: bool = False,
        if_etag: str = "",
        if_version_id: str = "",
        if_metadata: Mapping[str, str] | None = None,
        lease: Lease | None = None,
        idempotency_key: str = "",
        sha256: bytes = b"",
        content_type: str = "",
        content_encoding: str = "",
        content_disposition: str = "",
        content_language: str = "",
        cache_control: str = "",
        metadata: Mapping[str, str] | None = None,
        tags: Mapping[str, str] | None = None,
        storage_class: str = "",
        progress: Progress | None = None,
        checkpoint: str | os.PathLike[str] | None = None,
    ) -> Written:
        """Store an object atomically. It is visible to other clients once this returns.

        `body`: bytes, a `Path`, a binary file or an iterable of bytes. Rewindable bodies survive a lost connection.
        `if_...`: raises `PreconditionFailed` and changes nothing unless the object does not exist (`if_absent`), or has
        this ETag, this version ID or at least this metadata.
        `lease`: raises `LeaseLost` and changes nothing unless this lease in the bucket is still held.
        `idempotency_key`: up to 64 characters. Puts with the same key apply once within a day, even across restarts.
        `sha256`: the expected 32-byte digest. Data that does not match is rejected.
        `progress`: called with the number of bytes sent and the total size, or None if the size is unknown.
        `checkpoint`: a file that records the uploaded parts of a large body. After a failure or a crash, the same put
        with the same file sends only the missing parts.
        """
        header = requests.put_header(
            self.name,
            key,
            if_absent=if_absent,
            if_etag=if_etag,
            if_version_id=if_version_id,
            if_metadata=if_metadata,
            lease=lease,
            idempotency_key=idempotency_key,
            sha256=sha256,
            content_type=content_type,
            content_encoding=content_encoding,
            content_disposition=content_disposition,
            content_language=content_language,
            cache_control=cache_control,
            metadata=metadata,
            tags=tags,
            storage_class=storage_class,
        )
        return run_sync(put(self._session, header, body, progress, checkpoint))

    def get(
        self,
        key: str,
        *,
        offset: int = 0,
        length: int | None = None,
        version_id: str = "",
        if_etag: str = "",
        progress: Progress | None = None,
    ) -> ObjectReader:
        """Open an object, or a range of it, for reading. Raises `NotFound` if it does not exist.

        `offset`, `length`: the range to read, by default to the end. A negative offset counts from the end.
        `if_etag`: raises `PreconditionFailed` if the object has a different ETag.
        `progress`: called with the number of bytes received and the expected total.
        """
        request = requests.get_request(
            self.name, key, offset=offset, length=length, version_id=version_id, if_etag=if_etag
        )
        return ObjectReader(run_sync(read.open_object(self._session, request, progress)))

    def get_many(self, keys: Iterable[str]) -> Iterator[Fetched]:
        """Fetch objects of up to 1 MiB each, in the order of `keys`, in batches of 1,000 per request."""
        return iterate_sync(objects.get_many(self._session, self.name, keys))

    def head(self, key: str, *, version_id: str = "") -> ObjectInfo:
        """Return an object's metadata. Raises `NotFound` if it does not exist."""
        return run_sync(objects.head(self._session, self.name, key, version_id))

    def list(self, prefix: str = "", *, start_after: str = "") -> Iterator[ObjectInfo]:
        """Iterate over the objects whose keys start with `prefix`, in UTF-8 byte order."""
        return iterate_sync(objects.list_all(self._session, self.name, prefix, start_after))

    def list_folder(self, prefix: str = "", *, delimiter: str = "/") -> Iterator[ObjectInfo | Folder]:
        """List one level below `prefix`. Keys with a further delimiter are grouped into `Folder` entries."""
        return iterate_sync(objects.list_folder(self._session, self.name, prefix, delimiter))

    def copy(
        self,
        source_key: str,
        key: str,
        *,
        source_bucket: str = "",
        source_version_id: str = "",
        if_source_etag: str = "",
        if_absent: bool = False,
        if_etag: str = "",
        lease: Lease | None = None,
        storage_class: str = "",
    ) -> Written:
        """Copy an object into this bucket with its headers and metadata. The source bucket defaults to this one."""
        source = (source_bucket or self.name, source_key, source_version_id)
        request = requests.copy_request(
            source,
            self.name,
            key,
            if_source_etag=if_source_etag,
            if_absent=if_absent,
            if_etag=if_etag,
            lease=lease,
            storage_class=storage_class,
        )
        return run_sync(objects.copy(self._session, request))

    def link(self, key: str, target_key: str, *, target_version_id: str = "", if_absent: bool = False) -> None:
        """Create a link at `key` to another object in this bucket. Reading the link returns the target.

        `target_version_id`: pins the link to this version, regardless of later writes.
        """
        request = requests.link_request(
            self.name, key, target_key, target_version_id=target_version_id, if_absent=if_absent
        )
        run_sync(objects.link(self._session, request))

    def delete(
        self,
        key: str,
        *,
        version_id: str = "",
        if_etag: str = "",
        if_metadata: Mapping[str, str] | None = None,
        lease: Lease | None = None,
    ) -> Deleted:
        """Delete an object, if it exists. In a versioned bucket, only deleting a `version_id` frees space."""
        request = requests.delete_request(self.name, key, version_id, if_etag, if_metadata, lease)
        return run_sync(objects.delete(self._session, request))

    def delete_many(self, keys: Iterable[str]) -> Mapping[str, AnvilError]:
        """Delete objects in batches of 1,000 per request. Return the error for each key that was not deleted."""
        return run_sync(objects.delete_many(self._session, self.name, keys))

    def watch(
        self,
        prefix: str = "",
        *,
        suffix: str = "",
        events: Sequence[str] = (),
        after: str = "",
        initial: bool = False,
    ) -> Watch:
        """Return an endless iterator over changes. Each is delivered at least once, and in order for each key.

        `suffix`, `events`: filter by key suffix and by event type, such as `s3:ObjectCreated:*`.
        `after`: the token of a change or a watch to resume after. By default the watch starts now.
        `initial`: start with an `existing` event for each current object.
        """
        request = requests.watch_request(self.name, prefix, suffix=suffix, events=events, after=after, initial=initial)
        return Watch(ChangeStream(self._session, request))


class ObjectReader:
    """A streaming download. Iterate over it for chunks of bytes, and close it if you do not read to the end."""

    def __init__(self, reading: read.ObjectDownload) -> None:
        self._download = reading
        self.info = reading.info

    def read(self, size: int | None = -1) -> bytes:
        """Return `size` bytes, or fewer at the end. By default, return all remaining bytes."""
        return run_sync(self._download.read(size))

    def save(self, path: str | os.PathLike[str]) -> None:
        """Save the remaining content to a file, which appears only when it is complete."""
        run_sync(self._download.save(path))

    def close(self) -> None:
        """Cancel the download."""
        run_sync(self._download.close())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> bytes:
        if chunk := run_sync(self._download.chunk()):
            return chunk
        raise StopIteration

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


class Watch:
    """An iterator over a bucket's changes. It reconnects automatically and retries indefinitely."""

    def __init__(self, watching: ChangeStream) -> None:
        self._stream = watching

    @property
    def token(self) -> str:
        """The token from which a later watch can resume. It also advances while there are no changes."""
        return self._stream.token

    def close(self) -> None:
        """Stop watching and end the iteration."""
        run_sync(self._stream.close())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change:
        if change := run_sync(self._stream.next()):
            return change
        raise StopIteration

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()
