"""Serializes the head of a request, so that it can be sent in one write together with a small body."""

from __future__ import annotations

from collections.abc import Mapping

from anvil.s3.errors import CommandFailed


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
