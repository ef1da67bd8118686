"""Splits SQL statements into tokens. Does not use SQLite."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

_TOKEN: Final = re.compile(
    r"""--[^\n]*|/\*.*?(?:\*/|\Z)|\s+"""
    r"""|((?:'[^']*'?)+|(?:"[^"]*"?)+|(?:`[^`]*`?)+|\[[^\]]*\]?|[\w$\x80-\U0010ffff]+|.)""",
    re.DOTALL,
)


def tokenize(sql: str) -> list[str]:
    return [token for token in _TOKEN.findall(sql) if token]


def split_list(
    tokens: Sequence[str], start: int, ends: Sequence[str] = (")", ";", "from", "where")
) -> tuple[list[list[str]], int]:
    """Split a list at its commas. Return the items, and the position of the token that ends the list."""
    items: list[list[str]] = [[]]
    depth = 0
    for index in range(start, len(tokens)):
        token = tokens[index]
        if not depth and token.lower() in ends:
            return items, index
        depth += {"(": 1, ")": -1}.get(token, 0)
        if tokens[index] == "," and not depth:
            items.append([])
        else:
            items[-1].append(token)
    return items, len(tokens)


def unquoted(token: str) -> str:
    if token[:1] == "[":
        return token[1:-1]
    if token[:1] in ("'", '"', "`"):
        return token[1:-1].replace(token[0] * 2, token[0])
    return token
