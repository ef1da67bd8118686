"""What text indexes keep of an object: its words, or why it has none. Must not know: indexes, when they are built."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from typing import Final, Protocol

from dataplane.contracts import ObjectVersion
from dataplane.errors import DomainError, MetadataUnavailable
from dataplane.indexes.file_kinds import HEAD_BYTES, FileKind, Promise, kind_of_file, kind_of_text, promise_of
from dataplane.indexes.texts import MAX_TEXT_BYTES, NoText, ObjectText, Reason, kind_of, text_of
from dataplane.metadata.indexes.document_rows import Document
from dataplane.objects.reader import ObjectReader

UNREADABLE: Final = "it cannot be read: "
MAX_FILE_BYTES: Final = 64 << 20
AT_ONCE: Final = 2
SMALL_BYTES: Final = 4 * 1024
"""Of objects that are read on the event loop, and so many between two turns of others: about a millisecond."""
_LEAST_BYTES: Final = 512
"""However small an object is, it takes as long as so many."""
_NOT_CONFIGURED: Final = (
    "not configured: to read it needs the packages of requirements/extract.txt (pip install 'anvil-store[extract]')"
)


class TextsOfFiles(Protocol):
    async def text(self, kind: FileKind, size: int, pieces: AsyncIterator[bytes | memoryview]) -> str:
        """Raises `NoText`."""
        ...


class DocumentTexts:
    """`files`: None where the libraries for them are not installed."""

    def __init__(self, objects: ObjectReader, files: TextsOfFiles | None) -> None:
        self._objects = objects
        self._files = files
        self._places = asyncio.Semaphore(AT_ONCE)
        self._turn = asyncio.Lock()

    async def batches(self, versions: Sequence[ObjectVersion]) -> AsyncGenerator[list[ObjectText], None]:
        """Yield one text for each version, in any order."""
        if inline := [version for version in versions if version.inline is not None]:
            yield await self._batch(inline)
        stored = [version for version in versions if version.inline is None]
        for start in range(0, len(stored), AT_ONCE):
            yield await self._batch(stored[start : start + AT_ONCE])

    async def _batch(self, versions: Sequence[ObjectVersion]) -> list[ObjectText]:
        texts = []
        for version, found in zip(versions, await self.each(versions), strict=True):
            text, reason, detail = "", Reason.BINARY, "it is not a text file or a document"
            if found is not None and found.detail is not None:
                detail = found.detail
                reason = Reason.UNREADABLE if detail.startswith(UNREADABLE) else Reason.UNSUPPORTED
            elif found is not None:
                text, detail = found.body or "", ""
            texts.append(
                ObjectText(
                    version.key, version.last_modified, version.bucket_id, text, reason if detail else None, detail
                )
            )
        return texts

    async def each(self, versions: Sequence[ObjectVersion]) -> list[Document | None]:
        """In their order; None is no document."""
        inline = {place: version for place, version in enumerate(versions) if version.inline is not None}
        read = await self._of_small({place: each for place, each in inline.items() if each.size <= SMALL_BYTES})
        if larger := [place for place in inline if place not in read]:
            # One thread for all of them: on a busy machine each change of threads takes milliseconds.
            read |= await asyncio.to_thread(lambda: {place: self._of_inline(inline[place]) for place in larger})
        found = {place: each for place, each in read.items() if not isinstance(each, FileKind)}
        async with asyncio.TaskGroup() as group:
            others = {
                place: group.create_task(self._in_turn(version))
                for place, version in enumerate(versions)
                if place not in found
            }
        return [others[place].result() if place in others else found[place] for place in range(len(versions))]

    async def _of_small(self, versions: Mapping[int, ObjectVersion]) -> dict[int, Document | FileKind | None]:
        """Beside a thread the loop would wait 5 ms for the interpreter at each answer of the database, which then has
        nothing to do. One caller at a time, so that the database takes in the documents of the one before."""
        read = {}
        size = 0
        async with self._turn:
            for place, version in versions.items():
                read[place] = self._of_inline(version)
                size += max(version.size, _LEAST_BYTES)
                if size >= SMALL_BYTES:
                    size = 0
                    await asyncio.sleep(0)
        return read

    def _of_inline(self, version: ObjectVersion) -> Document | FileKind | None:
        """A kind: a process of its own has to read it."""
        try:
            promise = self._promise(version)
            return None if promise is None else _read(version, promise, self._objects.inline_bytes(version))
        except (NoText, DomainError) as error:
            return _failed(version, error)

    async def _in_turn(self, version: ObjectVersion) -> Document | None:
        async with self._places:
            return await self.of(version)

    async def of(self, version: ObjectVersion) -> Document | None:
        """None where the object is no document."""
        try:
            promise = self._promise(version)
            if promise is None:
                return None
            data = await self._bytes(version, HEAD_BYTES if promise is Promise.NOTHING else MAX_TEXT_BYTES)
            found = await asyncio.to_thread(_read, version, promise, data)
            if not isinstance(found, FileKind):
                return found
            text = await self._text_of_file(version, found, data)
            return None if text is None else await asyncio.to_thread(_document, version, text)
        except (NoText, DomainError) as error:
            return _failed(version, error)

    def _promise(self, version: ObjectVersion) -> Promise | None:
        """None where it need not be read: it is no document. Raises `NoText`."""
        headers = version.headers
        promise = promise_of(headers.content_type, version.key)
        if promise is Promise.OTHER or (promise is Promise.PICTURE and self._files is None):
            return None
        if promise is Promise.NOTHING and (version.seal is not None or headers.content_encoding):
            return None
        if version.seal is not None:
            raise NoText("it is encrypted with a key of its own")
        if headers.content_encoding not in ("", "identity", "aws-chunked"):
            raise NoText(f"its content encoding is {headers.content_encoding}")
        return promise

    async def _text_of_file(self, version: ObjectVersion, kind: FileKind, data: bytes) -> str | None:
        """`data`: its beginning, which is enough of a picture."""
        size = len(data) if kind is FileKind.PICTURE else version.size
        if self._files is None:
            if kind is FileKind.PICTURE:
                return None
            raise NoText(_NOT_CONFIGURED)
        if size > MAX_FILE_BYTES:
            raise NoText(f"it has {size >> 20:,} MiB; of files up to {MAX_FILE_BYTES >> 20} MiB are read")
        async with contextlib.aclosing(self._whole(version, data, size)) as pieces:
            return await self._files.text(kind, size, pieces)

    async def _whole(self, version: ObjectVersion, data: bytes, size: int) -> AsyncGenerator[bytes | memoryview, None]:
        yield data
        if size > len(data):
            async with contextlib.aclosing(self._objects.read(version, len(data), size)) as pieces:
                async for piece in pieces:
                    yield piece

    async def _bytes(self, version: ObjectVersion, most: int) -> bytes:
        """The first ones."""
        if version.inline is not None:
            return self._objects.inline_bytes(version)[:most]
        data = bytearray()
        async with contextlib.aclosing(self._objects.read(version, 0, min(version.size, most))) as pieces:
            async for piece in pieces:
                data += piece
        return bytes(data)


def _read(version: ObjectVersion, promise: Promise, data: bytes) -> Document | FileKind | None:
    """`data`: all of it or its beginning. A kind: that of a file, which is not read here. Raises `NoText`."""
    content_type = version.headers.content_type
    file_kind = kind_of_file(data, content_type, version.key)
    if file_kind is not None or promise is Promise.NOTHING:
        return file_kind
    kind = kind_of(content_type, version.key)
    if not kind and promise is Promise.FILE:
        kind = kind_of_text(data)
    if not kind:
        raise NoText("its content is not of the type that its name tells")
    return _document(version, text_of(data[:MAX_TEXT_BYTES], kind, content_type, whole=len(data) == version.size))


def _document(version: ObjectVersion, text: str) -> Document:
    return Document(version.key, version.last_modified, body=text)


def _failed(version: ObjectVersion, error: NoText | DomainError) -> Document:
    """Raises what no document is to blame for."""
    if isinstance(error, MetadataUnavailable):
        raise error
    reason = str(error) if isinstance(error, NoText) else f"{UNREADABLE}{error}"
    return Document(version.key, version.last_modified, reason=Reason.UNSUPPORTED, detail=reason)
