"""Object operations that do not stream content: head, list, copy, link, delete and batch reads of small objects."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from heapq import merge
from itertools import islice
from typing import Final

from anvil.client import protocol as pb
from anvil.client.connection.methods import (
    COPY_OBJECT,
    CREATE_LINK,
    DELETE_OBJECT,
    DELETE_OBJECTS,
    GET_OBJECTS,
    HEAD_OBJECT,
    LIST_OBJECTS,
)
from anvil.client.errors import AnvilError, DataLoss, error_from_failure
from anvil.client.operations.conversions import delete_result, object_info, write_result
from anvil.client.operations.session import ClientSession, RetryState
from anvil.client.values import Deleted, Fetched, Folder, ObjectInfo, Written

MAX_KEYS: Final = 1000
"""The maximum number of keys in one batch request."""
COPY_SECONDS: Final = 600.0
"""The minimum time to wait for a copy, for which the node reads up to 5 GiB."""
_READ_AHEAD_OBJECTS: Final = 8
"""The number of objects that a batch read receives ahead of the caller."""


async def head(session: ClientSession, bucket: str, key: str, version_id: str) -> ObjectInfo:
    request = pb.HeadObjectRequest(bucket=bucket, key=key, version_id=version_id)
    return object_info(await session.call(HEAD_OBJECT, request))


async def list_all(session: ClientSession, bucket: str, prefix: str, start_after: str) -> AsyncIterator[ObjectInfo]:
    async for page in _pages(session, pb.ListObjectsRequest(bucket=bucket, prefix=prefix, start_after=start_after)):
        for message in page.objects:
            yield object_info(message)


async def list_folder(
    session: ClientSession, bucket: str, prefix: str, delimiter: str
) -> AsyncIterator[ObjectInfo | Folder]:
    async for page in _pages(session, pb.ListObjectsRequest(bucket=bucket, prefix=prefix, delimiter=delimiter)):
        objects: list[ObjectInfo | Folder] = [object_info(message) for message in page.objects]
        folders: list[ObjectInfo | Folder] = [Folder(prefix) for prefix in page.prefixes]
        for entry in merge(objects, folders, key=_sort_key):
            yield entry


def _sort_key(entry: ObjectInfo | Folder) -> bytes:
    return (entry.prefix if isinstance(entry, Folder) else entry.key).encode()


async def _pages(session: ClientSession, request: pb.ListObjectsRequest) -> AsyncIterator[pb.ListObjectsResponse]:
    while True:
        page = await session.call(LIST_OBJECTS, request)
        yield page
        if not page.next_page_token:
            return
        request.page_token = page.next_page_token


async def copy(session: ClientSession, request: pb.CopyObjectRequest) -> Written:
    """Copy an object.

    A conditional copy is not retried after a lost response, because its conditions would fail if the first attempt had
    succeeded.
    """
    response = await session.call(
        COPY_OBJECT, request, repeatable=not request.HasField("conditions"), work_seconds=COPY_SECONDS
    )
    return write_result(response)


async def link(session: ClientSession, request: pb.CreateLinkRequest) -> None:
    await session.call(CREATE_LINK, request, repeatable=not request.if_absent)


async def delete(session: ClientSession, request: pb.DeleteObjectRequest) -> Deleted:
    return delete_result(await session.call(DELETE_OBJECT, request, repeatable=not request.HasField("conditions")))


async def delete_many(session: ClientSession, bucket: str, keys: Iterable[str]) -> dict[str, AnvilError]:
    failed = {}
    for batch in _batches(keys):
        names = [pb.ObjectName(key=key) for key in batch]
        reply = await session.call(DELETE_OBJECTS, pb.DeleteObjectsRequest(bucket=bucket, objects=names))
        for result in reply.results:
            if result.HasField("failure"):
                failed[result.key] = error_from_failure(result.failure.reason, result.failure.message)
    return failed


async def get_many(session: ClientSession, bucket: str, keys: Iterable[str]) -> AsyncIterator[Fetched]:
    for batch in _batches(keys):
        missing = batch
        attempts = RetryState(session)
        while missing:
            request = pb.GetObjectsRequest(bucket=bucket, keys=missing)
            download = session.transport.download(GET_OBJECTS, request)
            try:
                while messages := await session.waits.network(download.read(_READ_AHEAD_OBJECTS)):
                    missing = missing[len(messages) :]
                    attempts.record_progress()
                    for message in messages:
                        yield _fetched(message)
                if missing:
                    raise DataLoss(f"the answer ended before {missing[0]!r}")
            except AnvilError as error:
                await attempts.after(error)
            finally:
                await session.waits.network(download.cancel())


def _fetched(message: pb.GetObjectsResponse) -> Fetched:
    if message.HasField("failure"):
        return Fetched(message.key, error=error_from_failure(message.failure.reason, message.failure.message))
    return Fetched(message.key, object_info(message.object), message.data)


def _batches(keys: Iterable[str]) -> Iterator[Sequence[str]]:
    if isinstance(keys, str):
        raise TypeError("keys is a str; give a list of keys")
    remaining = iter(keys)
    while batch := list(islice(remaining, MAX_KEYS)):
        yield batch
