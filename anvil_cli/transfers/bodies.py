"""Writes response bodies to files."""

from __future__ import annotations

import http.client
import os
from collections.abc import Iterator
from typing import Final

from anvil.s3.errors import CommandFailed

_BLOCK_BYTES: Final = 256 << 10
"""The number of bytes copied at a time. The blocks of several concurrent parts fit in the CPU cache."""


def write_body(reply: http.client.HTTPResponse, descriptor: int, position: int, length: int) -> Iterator[int]:
    """Write up to `length` bytes of the body at `position`, yielding the size of each chunk."""
    end = position + length
    buffer = memoryview(bytearray(min(_BLOCK_BYTES, end - position)))
    while position < end and (count := reply.readinto(buffer[: end - position])):
        write_at(descriptor, buffer[:count], position)
        position += count
        yield count


def write_at(descriptor: int, data: memoryview, position: int) -> None:
    while data:
        try:
            count = os.pwrite(descriptor, data, position)
        except OSError as error:  # This is not a network error, so a retry would not help.
            raise CommandFailed(f"the file cannot be written: {error}") from error
        data, position = data[count:], position + count
