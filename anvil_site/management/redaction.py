"""Removes users' text, such as object keys, from log lines and error messages for the debug bundle.

Any message or field may quote a key, so this is an allowlist: only numbers, fields that hold identifiers, and phrases
that occur in Anvil's own source code are kept. A new field or message is therefore safe without a change here.
"""

from __future__ import annotations

import builtins
import errno
import json
import os
import re
from collections.abc import Collection, Iterator
from functools import cache, lru_cache
from importlib import import_module
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import Any, Final

REMOVED: Final = "[removed]"

_PACKAGES: Final = (
    "anvil_cli",
    "anvil_durability",
    "anvil_http",
    "anvil_site",
    "control",
    "dataplane",
    "gossip",
    "s3gateway",
)
_IDENTIFIER_FIELDS: Final = frozenset(
    """address addresses app backup blob bucket child client database job kind lease level logger method node_id
    operation partition pass peer process profile region request_id snapshot state status store store_id tenant
    timestamp user_agent""".split()  # noqa: SIM905 - a list of words
)
_PLACEHOLDER: Final = re.compile(r"%[a-z]|\{[^}]*\}")
_SEPARATOR: Final = re.compile(r"(: |; )")
_MAX_WORDS: Final = 60
_FRAME: Final = re.compile(r'[ |]+File "[^"]+\.py", line \d+, in [\w<>]+')
_TEXT_LINE_START: Final = re.compile(r"\d\d:\d\d:\d\d \[\w+\] ")
_MODULE_PREFIX: Final = re.compile(r"^(?:[a-z_0-9]+\.)+(?=[A-Z]\w+$)")


def redact_log_line(line: str, store_paths: Collection[str]) -> str:
    """Return a log line without user data. If the line is not JSON, only its message is retained."""
    try:
        event = json.loads(line[max(line.find("{"), 0) :])  # journalctl puts its own prefix before the JSON object.
    except ValueError, RecursionError:
        event = None
    if not isinstance(event, dict) or not {"timestamp", "level", "message"} <= event.keys():
        start = found[0] if (found := _TEXT_LINE_START.match(line)) else ""
        return start + redact_text(line[len(start) :])
    kept = {
        name: value if name in _IDENTIFIER_FIELDS or (name == "path" and value in store_paths) else _redact(value)
        for name, value in event.items()
    }
    return json.dumps(kept, ensure_ascii=False)


def redact_text(text: str) -> str:
    """Return an error message or a traceback with only its stack frames and Anvil's own phrases."""
    return "\n".join(
        line if _FRAME.fullmatch(line) else "".join(map(_redact_clause, _SEPARATOR.split(line)))
        for line in text.split("\n")
    )


def _redact(value: Any) -> Any:
    if isinstance(value, str):
        return redact_text(value)
    if isinstance(value, list):
        return [_redact(each) for each in value]
    if isinstance(value, dict):
        return {redact_text(name): _redact(each) for name, each in value.items()}
    return value


@lru_cache(maxsize=4096)
def _redact_clause(clause: str) -> str:
    """Keep a known clause, or else its longest known beginning of two or more words."""
    known = _known_phrases()
    if not clause.strip() or _SEPARATOR.fullmatch(clause) or clause in known:
        return clause
    if (class_name := _MODULE_PREFIX.sub("", clause)) in known:
        return class_name
    words = clause.split(" ", _MAX_WORDS)
    beginnings = (" ".join(words[:count]) for count in range(len(words) - 1, 1, -1))
    return next((f"{beginning} {REMOVED}" for beginning in beginnings if beginning in known), REMOVED)


@cache
def _known_phrases() -> frozenset[str]:
    """Return the clauses of all string literals of the server, its class names, and the system's error messages."""
    texts = [*dir(builtins), *(f"[Errno {number}] {os.strerror(number)}" for number in errno.errorcode)]
    texts += map(os.strerror, errno.errorcode)
    for package in _PACKAGES:
        for path in Path(import_module(package).__path__[0]).rglob("*.py"):
            texts += _literals(SourceFileLoader(path.stem, str(path)).get_code(path.stem))
    pieces = (piece for text in texts for piece in _PLACEHOLDER.split(text))
    return frozenset(clause.strip() for piece in pieces for clause in _SEPARATOR.split(piece))


def _literals(constant: object) -> Iterator[str]:
    """Yield the strings of compiled code. They include the names of the classes that it defines or imports."""
    if isinstance(constant, str):
        yield constant
    elif isinstance(constant, CodeType | tuple | frozenset):
        for each in constant.co_consts if isinstance(constant, CodeType) else constant:
            yield from _literals(each)
