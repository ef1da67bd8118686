"""Describes a JSON syntax error to the author of the document."""

from __future__ import annotations

from json import JSONDecodeError


def describe_json_error(error: JSONDecodeError) -> str:
    """Return the line, the column and the likely cause of an error, as in "line 3, column 7: ..."."""
    before, rest = error.doc[: error.pos].rstrip(), error.doc[error.pos :]
    if before.endswith(",") and rest.startswith(("}", "]")):
        error = JSONDecodeError(f"remove the comma before '{rest[0]}'", error.doc, len(before) - 1)
    reason = (error.msg[0].lower() + error.msg[1:]).removesuffix(" at").removesuffix(" starting")
    if not rest.strip():
        reason = "the document ends too early; check for a missing bracket or quote"
    elif rest.startswith(("//", "/*", "#")):
        reason = "JSON does not allow comments"
    elif rest[0] in "'‘’“”„":
        reason = 'use straight double quotes (")'
    elif not rest[0].isascii() and not rest[0].isprintable():
        reason = f"remove the invisible character U+{ord(rest[0]):04X}"
    return f"line {error.lineno}, column {error.colno}: {reason}"
