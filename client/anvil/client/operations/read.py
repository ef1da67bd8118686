"""Downloads objects. After a lost connection, the remaining range of the same object version is requested."""

from __future__ import annotations

import io
import os
import secrets
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple, TypeAlias

from anvil.client import protocol as pb
from anvil.client.connection.download_chunks import Piece
from anvil.client.connection.methods import GET_OBJECT
from anvil.client.connection.transport import Download
from anvil.client.errors import AnvilError, DataLoss
from anvil.client.operations.bodies import Progress
from anvil.client.operations.conversions import object_info
from anvil.client.operations.session import Attempts, Session

_Download: TypeAlias = Download[pb.GetObjectRequest, Piece]
_Take: TypeAlias = Callable[[memoryview], object]

_NOTHING: Final = memoryview(b"")
_SAVED_AT_ONCE: Final = 4 << 20
"""The number of bytes to receive before each write when saving to a file."""


class Reading:
    """A download in progress. `info` describes the whole object, even if only a range is read."""

    def __init__(
        self, session: Session, request: pb.GetObjectRequest, progress: Progress | None, begun: _Begun
    ) -> None:
        """Wrap a download that has started. Use `open_object` to create instances."""
        self.info = object_info(begun.first.rest.object)
        self._session = session
        self._request = request
        self._progress = progress
        self._attempts = Attempts(session)
        self._download: _Download | None = begun.download
        self._start, self._end = _part(request, self.info.size)
        self._held = begun.first.data
        """The data that was received but not yet returned to the caller."""
        self._position = self._start + len(self._held)
        self._given_up = False
        """Whether the download was closed or interrupted before all data was returned."""
        self._note_progress(self._start)

    async def chunk(self) -> bytes:
        """Return the next chunk, or empty bytes at the end."""
        return b"".join(await self._pieces(1))

    async def read(self, size: int | None = -1) -> bytes:
        """Return `size` bytes, or fewer at the end. By default, return all remaining bytes."""
        held = self._held
        left = len(held) + self._end - self._position
        wanted = left if size is None or size < 0 else min(size, left)
        if wanted <= len(held) and not self._given_up:
            self._held = held[wanted:]
            return bytes(held[:wanted])
        whole = io.BytesIO(bytes(wanted))  # The buffer is filled in place and returned without a copy.

        def take(data: memoryview) -> None:
            self._held = data[whole.write(data[: wanted - whole.tell()]) :] or _NOTHING

        take(held)
        try:
            await self._receive(take, wanted - len(held))
        except AnvilError:
            self._held = memoryview(whole.getvalue()[: whole.tell()] + self._held)  # Keep the data for a retry.
            raise
        return whole.getvalue()

    async def _pieces(self, enough: int) -> list[memoryview]:
        """Return the next chunks, totalling about `enough` bytes, or an empty list at the end."""
        pieces, self._held = [self._held] if self._held else [], _NOTHING
        if not pieces:
            await self._receive(pieces.append, enough)
        return pieces

    async def _receive(self, take: _Take, enough: int) -> None:
        """Pass at least `enough` bytes, or all that remain, to `take`, which is called in the transport's event
        loop.
        """
        goal = min(self._end, self._position + enough)
        try:
            while self._position < goal and not self._given_up:
                await self._attempt(take, goal)
        except BaseException as error:
            if not isinstance(error, AnvilError):  # Data already passed to the caller is lost.
                self._given_up, self._held = True, _NOTHING
            raise
        if self._given_up:
            raise ValueError("this object was closed, or reading it was interrupted; get it again")

    async def _attempt(self, take: _Take, goal: int) -> None:
        before = self._position
        try:
            await self._session.waits.network(self._pour(take, goal if self._progress is None else before + 1))
        except AnvilError as error:
            self._download = None
            self._note_progress(before)
            if self._position < goal:
                await self._attempts.after(error)
        else:
            self._note_progress(before)

    async def _pour(self, take: _Take, goal: int) -> None:
        download = self._download
        while self._position < goal and not self._given_up:
            if download is None:
                download, piece = await _begin(self._session, self._rest())
                self._download = download
            elif came := await download.read():
                [piece] = came
            elif self._given_up:
                return
            else:
                raise DataLoss(f"{self.info.key!r} ended after {self._position} of {self._end} bytes")
            self._position += len(piece.data)
            take(piece.data)
        if download is not None and self._position >= self._end and not download.ended:
            await download.read()  # Read the final status, or the open call would be canceled.

    def _note_progress(self, before: int) -> None:
        if self._position > before:
            self._attempts.progressed()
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
            while pieces := await self._pieces(_SAVED_AT_ONCE):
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
        if self._held or self._position < self._end:
            self._given_up, self._held = True, _NOTHING
        download, self._download = self._download, None
        if download is not None and self._position < self._end:
            await self._session.waits.network(download.cancel())

    def _rest(self) -> pb.GetObjectRequest:
        return pb.GetObjectRequest(
            bucket=self._request.bucket,
            key=self._request.key,
            version_id=self.info.version_id,
            offset=self._position,
            length=self._end - self._position,
            if_etag=self.info.etag,
        )


async def open_object(session: Session, request: pb.GetObjectRequest, progress: Progress | None) -> Reading:
    attempts = Attempts(session)
    while True:
        try:
            begun = await session.waits.network(_begin(session, request))
        except AnvilError as error:
            await attempts.after(error)
        else:
            return Reading(session, request, progress, begun)


class _Begun(NamedTuple):
    download: _Download
    first: Piece
    """The first message, which describes the object and may contain data."""


async def _begin(session: Session, request: pb.GetObjectRequest) -> _Begun:
    """Start a download and read its first message. This runs in the transport's event loop."""
    download = session.transport.download(GET_OBJECT, request)
    came = await download.read()
    if not came:
        raise DataLoss(f"no answer for {request.key!r}")
    start, end = _part(request, came[0].rest.object.size)
    if len(came[0].data) >= end - start:
        await download.read()  # Read the final status.
    return _Begun(download, came[0])


def _is_special(path: Path) -> bool:
    return path.exists() and not path.is_file()


def _part(request: pb.GetObjectRequest, size: int) -> tuple[int, int]:
    """Return the start and end offsets of the requested range in an object of this size."""
    start = request.offset if request.offset >= 0 else max(0, size + request.offset)
    return start, min(size, start + request.length) if request.length else size
