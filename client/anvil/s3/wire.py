"""Requests and answers as bytes. `http.client` writes headers one by one and reads them as those of an e-mail, which is
half of what a small file costs: requests and the usual answers are done here, all other answers by it.

Must not know: S3, how connections are made.
"""

from __future__ import annotations

import http.client
import re
from collections.abc import Mapping
from typing import Any, Final

from anvil.s3.failures import CommandFailed

_USUAL_HEAD: Final = re.compile(rb"HTTP/1\.1 (20[06]) ([ -~]*)\r(\n(?:[-\w]+:[^\r\n]*\r\n)+)\r\n")
_HEADER: Final = re.compile(r"\n([^:]+):[ \t]*([^\r]*)")


def request_head(method: str, target: str, headers: Mapping[str, str]) -> bytes:
    """`target` is encoded already. Raises `CommandFailed` where a header would become two."""
    lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
    if not lines.count("\n") == lines.count("\r") == len(headers):
        name, value = next(pair for pair in headers.items() if {"\r", "\n"} & set("".join(pair)))
        shown = "" if name in ("authorization", "x-amz-security-token") else f" = {value!r}"
        raise CommandFailed(f"the header {name!r}{shown} has a line break: remove it")
    return f"{method} {target} HTTP/1.1\r\n{lines}\r\n".encode()


class _Headers(http.client.HTTPMessage):
    """Not to be changed."""

    def __init__(self, lines: str) -> None:
        """A line break stands before each."""
        super().__init__()
        self._headers = _HEADER.findall(lines)
        self._first = {name.lower(): value for name, value in reversed(self._headers)}

    def get(self, name: str, failobj: Any = None) -> Any:
        return self._first.get(name.lower(), failobj)


class Answer(http.client.HTTPResponse):
    """Not for HEAD, whose length is not that of a body."""

    def begin(self) -> None:
        if not self._began_as_usual():
            super().begin()

    def _began_as_usual(self) -> bool:
        """All headers have arrived, they name the body's length, and the connection stays. Else nothing is read."""
        if (head := _USUAL_HEAD.match(self.fp.peek())) is None:
            return False
        headers = _Headers(head[3].decode("latin-1"))
        length = headers.get("content-length", "")
        stays = headers.get("connection", "keep-alive").lower() == "keep-alive"
        if not length.isdecimal() or not stays or headers.get("transfer-encoding") is not None:
            return False
        self.fp.read(head.end())
        self.version, self.status, self.reason = 11, int(head[1]), head[2].decode().strip()
        self.headers = self.msg = headers
        self.length, self.chunked, self.will_close = int(length), False, False
        return True
