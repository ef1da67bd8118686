"""Receives an upload, and moves its incomplete segment from memory to a drive while the client is slow.

A segment cannot be encoded until it is complete, which can take a slow client minutes. Spool files have no name, so a
crash leaves nothing behind. They are encrypted with a key that exists only in memory.

Spool files never take a store's reserves or the last of its free space. An upload that finds no room stays in memory,
or is refused if such uploads already hold half of the memory for transfers.
"""

from __future__ import annotations

import asyncio
import logging
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import IO, Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from dataplane.errors import Overloaded, QuorumNotReached
from dataplane.runtime.piece_buffer import PieceBuffer
from dataplane.runtime.transfer_memory import TransferMemory
from dataplane.transport.base import ShardFailure, StoreFiles
from dataplane.transport.drive_executor import DriveExecutor

logger = logging.getLogger("dataplane.objects.upload_spool")

SPOOL_BYTES: Final = 32 << 10
"""The amount of data from which a suspended upload writes a buffer to its file."""
SPARE_BYTES: Final = 64 << 20
"""The space that spool files leave for the shards of uploads that are complete."""
_NONCE_BYTES: Final = 12

type ChooseDrive = Callable[[int], Awaitable[tuple[DriveExecutor, StoreFiles]]]
"""Returns a working drive and a store on it that has this many bytes free. Raises `ShardFailure` if there is none."""


class _SpoolFile:
    """Holds the beginning of one buffer. It must not be appended to after a failure."""

    def __init__(self, drive: DriveExecutor, store: StoreFiles) -> None:
        self._drive = drive
        self._store = store
        self._cipher = AESGCM(AESGCM.generate_key(256))
        self._file: IO[bytes] | None = None
        self._lengths: list[int] = []

    async def append(self, data: bytes) -> None:
        def write() -> int:
            self._store.require_space(SPARE_BYTES + len(data))
            directory = self._store.temporary_directory
            if self._file is None:
                self._file = tempfile.TemporaryFile(dir=directory, buffering=0)  # noqa: SIM115 - see `close`
            record = self._cipher.encrypt(len(self._lengths).to_bytes(_NONCE_BYTES), data, None)
            if self._file.write(record) != len(record):
                raise OSError(f"the drive of {directory} is full")
            return len(record)

        self._lengths.append(await self._drive.write(write))

    async def read(self) -> list[bytes]:
        def read() -> list[bytes]:
            assert self._file is not None
            self._file.seek(0)
            records = enumerate(map(self._file.read, self._lengths))
            return [self._cipher.decrypt(number.to_bytes(_NONCE_BYTES), record, None) for number, record in records]

        try:
            return await self._drive.read(read) if self._lengths else []
        except (OSError, ShardFailure, InvalidTag) as error:
            raise QuorumNotReached(0, 1, f"the drive of {self._drive.name} lost a spooled segment") from error

    def close(self) -> None:
        if self._file is not None:
            self._drive.later(self._file.close)


class UploadReceiver:
    """Fills `buffer` from a body. Without a reservation or drives, it never spools."""

    def __init__(self, source: AsyncIterator[bytes], memory: TransferMemory | None, drives: ChooseDrive | None) -> None:
        self.buffer = PieceBuffer()
        self.pending_output: Callable[[], Awaitable[PieceBuffer]] | None = None
        """Returns the buffer of a later stage, which is spooled too."""
        self._source = source
        self._memory = memory
        self._drives = drives

    async def fill(self, size: int) -> bool:
        """Receive until the buffer has at least `size` bytes. Return False if the body ends first."""
        if self.buffer.size >= size:
            return True
        if self._memory is None or self._drives is None:
            async for piece in self._source:
                self.buffer.add(piece)
                if self.buffer.size >= size:
                    return True
            return False
        spool = _Spool(self, self._memory, self._drives)
        try:
            await spool.receive(self._source, size - self.buffer.size)
        finally:
            spool.close()
        return self.buffer.size >= size


class _Spool:
    """Receives one segment, and suspends the upload if that takes long."""

    def __init__(self, receiver: UploadReceiver, memory: TransferMemory, drives: ChooseDrive) -> None:
        self._receiver = receiver
        self._memory = memory
        self._drives = drives
        self._files: dict[PieceBuffer, _SpoolFile] = {}
        self._lock = asyncio.Lock()
        self._is_unspooled = False
        self._is_refused = False

    async def receive(self, source: AsyncIterator[bytes], missing_bytes: int) -> None:
        """Add at least `missing_bytes` to the buffer unless the body ends. All data is in memory afterwards.

        Raises `Overloaded` if the upload had to wait and there was no room for it on a drive or in memory.
        """
        memory, buffer = self._memory, self._receiver.buffer
        memory.begin_wait(self._suspend, has_cost=True)
        try:
            if memory.is_turn_over and memory.budget.has_other_waiters:
                await memory.end_wait()
                await self._suspend()
            while missing_bytes > 0 and (piece := await anext(source, None)) is not None:
                missing_bytes -= len(piece)
                async with self._lock:
                    buffer.add(piece)
                    del piece
                    if not (self._is_refused or memory.is_held or await self._write(buffer)) and self._stay_in_memory():
                        await memory.resume(is_urgent=True)
                    if self._is_refused:
                        break
        finally:
            await memory.end_wait()
        if self._is_refused:
            raise Overloaded("the space for slow uploads")
        # Its client may be sending quickly by now, so the upload goes before those that have not begun.
        await memory.resume(is_urgent=True)
        for spooled, file in self._files.items():
            for piece in (*await file.read(), spooled.pop_all()):
                spooled.add(piece)

    def close(self) -> None:
        if self._is_unspooled:
            self._memory.budget.unspooled_bytes -= self._memory.size
        self._close_files()

    def _close_files(self) -> None:
        while self._files:
            self._files.popitem()[1].close()

    async def _suspend(self) -> None:
        async with self._lock:
            if self._is_unspooled or self._is_refused:
                return
            output = self._receiver.pending_output
            is_spooled = await self._write(self._receiver.buffer) and (
                output is None or await self._write(await output())
            )
            if is_spooled or not self._stay_in_memory():
                self._memory.release()

    def _stay_in_memory(self) -> bool:
        """Return whether an upload that could not be spooled may keep its memory. If not, discard and refuse it."""
        budget = self._memory.budget
        if budget.unspooled_bytes and budget.unspooled_bytes + self._memory.size > budget.total_bytes // 2:
            self._is_refused = True
            self._receiver.buffer.pop_all()
            self._close_files()
            return False
        self._is_unspooled = True
        budget.unspooled_bytes += self._memory.size
        return True

    async def _write(self, buffer: PieceBuffer) -> bool:
        """Move the content of a buffer to its file, unless it is short. Return False if it had to stay in memory."""
        data = buffer.pop_all()
        if len(data) < SPOOL_BYTES:
            buffer.add(data)  # This copy replaces any views of larger buffers.
            return True
        try:
            if buffer not in self._files:
                self._files[buffer] = _SpoolFile(*await self._drives(SPARE_BYTES + len(data)))
            await self._files[buffer].append(data)
        except (OSError, ShardFailure) as error:
            logger.warning("Slow uploads could not be spooled, and may be refused", extra={"reason": str(error)})
            buffer.add(data)
            return False
        return True
