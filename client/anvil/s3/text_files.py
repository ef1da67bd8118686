"""Reads text files that users supply, in the encodings and with the line endings that common editors and shells write.

It is in this package because the client, the file commands and the server all need it.
"""

from __future__ import annotations

import codecs
import sys
from pathlib import Path
from typing import Final

from anvil.s3.errors import UsageError

MAX_BYTES: Final = 16 * 2**20
STANDARD_INPUT: Final = "-"


class UnreadableText(UsageError):
    """A file cannot be read, is too large or is not text. The message never includes the file's content."""

    def __init__(self, name: str, reason: str) -> None:
        super().__init__(f"cannot read {name}: {reason}")
        self.reason = reason


def read_text_file(path: str | Path, *, secret: bool = False) -> str:
    """Return the text of a file, or of standard input if `path` is "-". Raise `UnreadableText` on failure.

    See `decode_text` for the encodings and for `secret`.
    """
    name = str(path)
    try:
        if name == STANDARD_INPUT:
            name = "standard input"
            data = sys.stdin.buffer.read(MAX_BYTES + 1)
        else:
            with Path(path).open("rb") as file:
                data = file.read(MAX_BYTES + 1)
    except (OSError, ValueError) as error:  # ValueError: the path contains a zero byte.
        raise UnreadableText(name, getattr(error, "strerror", None) or str(error)) from error
    if len(data) > MAX_BYTES:
        raise UnreadableText(name, f"it is larger than {MAX_BYTES // 2**20} MiB; check that it is the right file")
    return decode_text(data, name, secret=secret)


def unquote_shell_value(text: str) -> str:
    """Return the value of an assignment in `credentials.env`. This reverses `shlex.quote`."""
    if len(text) > 1 and text[0] == text[-1] == "'":
        return text[1:-1].replace("'\"'\"'", "'")
    return text.strip("'\"")


def read_secret_line() -> str:
    """Return the first line of standard input without its line ending. It does not wait for the end of the input."""
    data = sys.stdin.buffer.readline(MAX_BYTES)
    if unicode_encoding(data).startswith("utf-16"):  # In UTF-16, the byte 0x0A does not end a line.
        data += sys.stdin.buffer.read(MAX_BYTES)
    return decode_text(data, "standard input", secret=True).partition("\n")[0].rstrip("\r")


def unicode_encoding(data: bytes) -> str:
    """Return the codec for UTF-8 or UTF-16 text. Without a byte-order mark, UTF-16 must begin with ASCII."""
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    if b"\0" in data[:2]:
        return "utf-16-le" if data[0] else "utf-16-be"
    return "utf-8-sig" if data.startswith(codecs.BOM_UTF8) else "utf-8"


def decode_text(data: bytes, name: str, *, secret: bool = False) -> str:
    """Decode UTF-8 or UTF-16. Lines end with LF, except in a `secret`. Errors call the file `name`.

    Other encodings are refused, because after a wrong guess the prefix in a policy's Deny would match nothing.
    """
    encoding = unicode_encoding(data)
    try:
        text = data.decode(encoding).lstrip("\ufeff")
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(encoding, "replace").count("\n") + 1
        raise UnreadableText(name, f"it is neither UTF-8 nor UTF-16 text (line {line}); save it as UTF-8") from None
    if "\0" in text:
        raise UnreadableText(name, "it contains zero bytes, so it is binary or mixes encodings; save it as UTF-8")
    return text if secret else text.replace("\r\n", "\n").replace("\r", "\n")
