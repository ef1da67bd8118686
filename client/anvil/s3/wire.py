"""Writes request headers and parses common reply headers.

`http.client` writes headers one by one and parses them with the email package, which takes half the time of a small
transfer. It still parses all uncommon replies.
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
    """Serialize the request line and headers.

    `target` is already encoded. Raises `CommandFailed` if a header contains a line break.
    """
    lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
    if not lines.count("\n") == lines.count("\r") == len(headers):
        name, value = next(pair for pair in headers.items() if {"\r", "\n"} & set("".join(pair)))
        shown = "" if name in ("authorization", "x-amz-security-token") else f" = {value!r}"
        raise CommandFailed(f"the header {name!r}{shown} has a line break: remove it")
    return f"{method} {target} HTTP/1.1\r\n{lines}\r\n".encode()


class _Headers(http.client.HTTPMessage):
    """Read-only response headers, parsed with a regular expression for speed."""

    def __init__(self, lines: str) -> None:
        """Parse header lines, each of which must be preceded by a line break."""
        super().__init__()
        self._headers = _HEADER.findall(lines)
        self._first = {name.lower(): value for name, value in reversed(self._headers)}

    def get(self, name: str, failobj: Any = None) -> Any:
        return self._first.get(name.lower(), failobj)


class Answer(http.client.HTTPResponse):
    """A reply with a fast header parser. Not for HEAD, whose Content-Length does not describe a body."""

    def begin(self) -> None:
        if not self._began_as_usual():
            super().begin()

    def _began_as_usual(self) -> bool:
        """Parse a complete keep-alive header with a Content-Length. Otherwise consume nothing and return False."""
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
