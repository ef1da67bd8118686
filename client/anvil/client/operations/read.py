"""Downloads objects. After a lost connection, the remaining range of the same object version is requested."""

from __future__ import annotations

import io
import os
import secrets
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from anvil.client import protocol as pb
from anvil.client.connection.download_chunks import DownloadChunk
from anvil.client.connection.methods import GET_OBJECT
from anvil.client.connection.transport import DownloadCall
from anvil.client.errors import AnvilError, DataLoss
from anvil.client.operations.bodies import Progress
from anvil.client.operations.conversions import object_info
from anvil.client.operations.session import ClientSession, RetryState

type _Download = DownloadCall[pb.GetObjectRequest, DownloadChunk]
type _Sink = Callable[[memoryview], object]

_EMPTY: Final = memoryview(b"")
_SAVE_BUFFER_BYTES: Final = 4 << 20
"""The number of bytes to receive before each write when saving to a file."""


class ObjectDownload:
    """A download in progress. `info` describes the whole object, even if only a range is read."""

    def __init__(
        self, session: ClientSession, request: pb.GetObjectRequest, progress: Progress | None, started: _StartedDownload
    ) -> None:
        """Wrap a download that has started. Use `open_object` to create instances."""
        self.info = object_info(started.first.rest.object)
        self._session = session
        self._request = request
        self._progress = progress
        self._attempts = RetryState(session)
        self._download: _Download | None = started.download
        self._start, self._end = _byte_range(request, self.info.size)
        self._buffered = started.first.data
        """The data that was received but not yet returned to the caller."""
        self._position = self._start + len(self._buffered)
        self._given_up = False
        """Whether the download was closed or interrupted before all data was returned."""
        self._report_progress(self._start)

    async def chunk(self) -> bytes:
        """Return the next chunk, or empty bytes at the end."""
        return b"".join(await self._pieces(1))

    async def read(self, size: int | None = -1) -> bytes:
        """Return `size` bytes, or fewer at the end. By default, return all remaining bytes."""
        buffered = self._buffered
        left = len(buffered) + self._end - self._position
        wanted = left if size is None or size < 0 else min(size, left)
        if wanted <= len(buffered) and not self._given_up:
            self._buffered = buffered[wanted:]
            return bytes(buffered[:wanted])
        output = io.BytesIO(bytes(wanted))  # The buffer is filled in place and returned without a copy.

        def sink(data: memoryview) -> None:
            self._buffered = data[output.write(data[: wanted - output.tell()]) :] or _EMPTY

        sink(buffered)
        try:
            await self._receive(sink, wanted - len(buffered))
        except AnvilError:
            self._buffered = memoryview(
                output.getvalue()[: output.tell()] + self._buffered
            )  # Keep the data for a retry.
            raise
        return output.getvalue()

    async def _pieces(self, min_bytes: int) -> list[memoryview]:
        """Return the next chunks, totalling about `min_bytes` bytes, or an empty list at the end."""
        pieces, self._buffered = [self._buffered] if self._buffered else [], _EMPTY
        if not pieces:
            await self._receive(pieces.append, min_bytes)
        return pieces

    async def _receive(self, sink: _Sink, min_bytes: int) -> None:
        """Pass at least `min_bytes` bytes, or all that remain, to `sink`, which is called in the transport's event
        loop.
        """
        goal = min(self._end, self._position + min_bytes)
        try:
            while self._position < goal and not self._given_up:
                await self._attempt(sink, goal)
        except BaseException as error:
            if not isinstance(error, AnvilError):  # Data already passed to the caller is lost.
                self._given_up, self._buffered = True, _EMPTY
            raise
        if self._given_up:
            raise ValueError("this object was closed, or reading it was interrupted; get it again")

    async def _attempt(self, sink: _Sink, goal: int) -> None:
        before = self._position
        try:
            await self._session.waits.network(self._stream_to(sink, goal if self._progress is None else before + 1))
        except AnvilError as error:
            self._download = None
            self._report_progress(before)
            if self._position < goal:
                await self._attempts.after(error)
        else:
            self._report_progress(before)

    async def _stream_to(self, sink: _Sink, goal: int) -> None:
        download = self._download
        while self._position < goal and not self._given_up:
            if download is None:
                download, piece = await _begin(self._session, self._resume_request())
                self._download = download
            elif messages := await download.read():
                [piece] = messages
            elif self._given_up:
                return
            else:
                raise DataLoss(f"{self.info.key!r} ended after {self._position} of {self._end} bytes")
            self._position += len(piece.data)
            sink(piece.data)
        if download is not None and self._position >= self._end and not download.ended:
            await download.read()  # Read the final status, or the open call would be canceled.

    def _report_progress(self, before: int) -> None:
        if self._position > before:
            self._attempts.record_progress()
            if self._progress is not None:
                self._progress(self._position - self._start, self._end - self._start)

    async def save(self, path: str | os.PathLike[str]) -> None:
        """Write to a temporary file and rename it when complete. Special files such as pipes are written directly."""
        disk = self._session.waits.disk
        target = Path(await disk(os.path.realpath, path))
        in_place = await disk(_is_special, target)
        partial = target if in_place else target.with_name(f".{secrets.token_hex(8)}.part")
        file = await disk(open, partial, "wb")
        try:
            while pieces := await self._pieces(_SAVE_BUFFER_BYTES):
                await disk(file.writelines, pieces)
            await disk(file.close)
            if not in_place:
                partial.replace(target)
        except BaseException:
            file.close()
            if not in_place:
                partial.unlink(missing_ok=True)
            raise

    async def close(self) -> None:
        if self._buffered or self._position < self._end:
            self._given_up, self._buffered = True, _EMPTY
        download, self._download = self._download, None
        if download is not None and self._position < self._end:
            await self._session.waits.network(download.cancel())

    def _resume_request(self) -> pb.GetObjectRequest:
        return pb.GetObjectRequest(
            bucket=self._request.bucket,
            key=self._request.key,
            version_id=self.info.version_id,
            offset=self._position,
            length=self._end - self._position,
            if_etag=self.info.etag,
        )


async def open_object(
    session: ClientSession, request: pb.GetObjectRequest, progress: Progress | None
) -> ObjectDownload:
    attempts = RetryState(session)
    while True:
        try:
            started = await session.waits.network(_begin(session, request))
        except AnvilError as error:
            await attempts.after(error)
        else:
            return ObjectDownload(session, request, progress, started)


class _StartedDownload(NamedTuple):
    download: _Download
    first: DownloadChunk
    """The first message, which describes the object and may contain data."""


async def _begin(session: ClientSession, request: pb.GetObjectRequest) -> _StartedDownload:
    """Start a download and read its first message. This runs in the transport's event loop."""
    download = session.transport.download(GET_OBJECT, request)
    messages = await download.read()
    if not messages:
        raise DataLoss(f"no answer for {request.key!r}")
    start, end = _byte_range(request, messages[0].rest.object.size)
    if len(messages[0].data) >= end - start:
        await download.read()  # Read the final status.
    return _StartedDownload(download, messages[0])


def _is_special(path: Path) -> bool:
    return path.exists() and not path.is_file()


def _byte_range(request: pb.GetObjectRequest, size: int) -> tuple[int, int]:
    """Return the start and end offsets of the requested range in an object of this size."""
    start = request.offset if request.offset >= 0 else max(0, size + request.offset)
    return start, min(size, start + request.length) if request.length else size
