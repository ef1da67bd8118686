"""Parses JSON from users, with a limit on nesting that keeps later code within Python's recursion limit."""

from __future__ import annotations

import json
from typing import Any, Final

MAX_DEPTH: Final = 100
TOO_DEEP: Final = f"lists and objects may be nested {MAX_DEPTH} levels deep at most"


def parse_json(text: str | bytes, **options: Any) -> Any:
    """Return `json.loads(text, **options)`. Raises `ValueError` if the text is malformed or nested too deeply."""
    try:
        document = json.loads(text, **options)
    except RecursionError:
        raise ValueError(TOO_DEEP) from None
    if is_too_deep(document):
        raise ValueError(TOO_DEEP)
    return document


def is_too_deep(document: Any) -> bool:
    level = [document]
    for _ in range(MAX_DEPTH + 1):
        containers = [each for each in level if isinstance(each, (list, dict))]
        if not containers:
            return False
        level = [item for each in containers for item in (each.values() if isinstance(each, dict) else each)]
    return True
