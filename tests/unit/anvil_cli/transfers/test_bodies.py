"""Tests writing response bodies to files."""

from __future__ import annotations

import http.client
import os
import socket
import threading
from contextlib import suppress
from pathlib import Path

import pytest

from anvil.s3.errors import CommandFailed
from anvil_cli.transfers.bodies import write_body

CONTENT = os.urandom(1 << 20)


def received(file: Path, *, length: int = len(CONTENT), chunked: bool = False) -> tuple[int, bytes]:
    """What `write_body` counts of an answer with `CONTENT`, and what it leaves."""
    near, far = socket.socketpair()
    near.settimeout(30)

    def answer() -> None:
        with far, suppress(BrokenPipeError):  # the file may be full before all is sent
            if chunked:
                far.sendall(b"HTTP/1.1 206 OK\r\ntransfer-encoding: chunked\r\n\r\n%x\r\n" % len(CONTENT))
                far.sendall(CONTENT + b"\r\n0\r\n\r\n")
            else:
                far.sendall(b"HTTP/1.1 206 OK\r\ncontent-length: %d\r\n\r\n" % length + CONTENT)

    sender = threading.Thread(target=answer)
    sender.start()
    descriptor = os.open(file, os.O_RDWR | os.O_CREAT)
    try:
        with near, http.client.HTTPResponse(near) as reply:
            reply.begin()
            count = sum(write_body(reply, descriptor, 0, length))
            return count, reply.read(1)
    finally:
        os.close(descriptor)
        sender.join()


@pytest.mark.parametrize("chunked", [False, True])
def test_the_file_has_the_body(tmp_path: Path, chunked: bool) -> None:
    count, rest = received(tmp_path / "file", chunked=chunked)
    assert (count, rest) == (len(CONTENT), b"")
    assert (tmp_path / "file").read_bytes() == CONTENT


def test_a_body_that_breaks_off_counts_what_arrived(tmp_path: Path) -> None:
    count, _ = received(tmp_path / "file", length=len(CONTENT) + 5)
    assert count == len(CONTENT)


def test_a_file_that_cannot_be_written_is_named_as_the_cause() -> None:
    with pytest.raises(CommandFailed, match="No space left"):
        received(Path("/dev/full"))
