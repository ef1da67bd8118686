"""Writes response bodies to files. On Linux they are spliced from the socket, which halves the CPU time."""

from __future__ import annotations

import errno
import fcntl
import http.client
import os
import select
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from anvil.s3.failures import CommandFailed
from anvil.s3.routes import SILENCE_SECONDS

_BLOCK_BYTES: Final = 256 << 10
"""The number of bytes copied at a time. The blocks of several concurrent parts fit in the CPU cache."""
_UNSUPPORTED: Final = (errno.EINVAL, errno.ENOSYS, errno.EPERM)


def written(
    reply: http.client.HTTPResponse, descriptor: int, position: int, length: int, *, is_plain: bool
) -> Iterator[int]:
    """Write up to `length` bytes of the body at `position`, yielding the size of each chunk.

    `is_plain` means that the connection does not use TLS.
    """
    end = position + length
    if is_plain and not reply.chunked and sys.platform == "linux":
        for count in _spliced(reply, descriptor, position, length):
            position += count
            yield count
    buffer = memoryview(bytearray(min(_BLOCK_BYTES, end - position)))
    while position < end and (count := reply.readinto(buffer[: end - position])):
        write_at(descriptor, buffer[:count], position)
        position += count
        yield count


if sys.platform == "linux":

    def _spliced(reply: http.client.HTTPResponse, descriptor: int, position: int, length: int) -> Iterator[int]:
        """Splice the body into the file, yielding chunk sizes. If splicing is unsupported, stop without losing data."""
        begun = reply.read(min(length, len(reply.fp.peek())))
        write_at(descriptor, memoryview(begun), position)
        yield len(begun)
        position, length = position + len(begun), length - len(begun)
        source = reply.fp.fileno()
        arrival = select.poll()
        arrival.register(source, select.POLLIN)
        outlet, inlet = os.pipe()
        with suppress(OSError):  # the user has many large pipes: this one stays small
            fcntl.fcntl(inlet, fcntl.F_SETPIPE_SZ, _BLOCK_BYTES)
        try:
            while length:
                if not arrival.poll(SILENCE_SECONDS * 1000):
                    raise TimeoutError("timed out")
                try:
                    count = os.splice(source, inlet, min(length, _BLOCK_BYTES), flags=os.SPLICE_F_NONBLOCK)
                except BlockingIOError:
                    continue
                except OSError as error:
                    if error.errno in _UNSUPPORTED:
                        return
                    raise
                if not count:
                    return
                if reply.length is not None:
                    reply.length -= count
                _empty(outlet, descriptor, position, count)
                position, length = position + count, length - count
                yield count
        finally:
            os.close(outlet)
            os.close(inlet)

    def _empty(pipe: int, descriptor: int, position: int, count: int) -> None:
        while count:
            try:
                moved = os.splice(pipe, descriptor, count, offset_dst=position)
            except OSError as error:
                if error.errno not in _UNSUPPORTED:
                    raise CommandFailed(f"the file cannot be written: {error}") from error
                data = os.read(pipe, count)
                write_at(descriptor, memoryview(data), position)
                moved = len(data)
            position, count = position + moved, count - moved


def write_at(descriptor: int, data: memoryview, position: int) -> None:
    while data:
        try:
            count = os.pwrite(descriptor, data, position)
        except OSError as error:  # no fault of the connection: to ask again would not help
            raise CommandFailed(f"the file cannot be written: {error}") from error
        data, position = data[count:], position + count
