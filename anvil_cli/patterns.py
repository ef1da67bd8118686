"""Matches names against `--include` and `--exclude` patterns."""

from __future__ import annotations

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase, translate
from typing import Final, NamedTuple
from unicodedata import normalize

from anvil.s3.errors import UsageError

_ANCHOR: Final = re.compile(r"(?:\.?/)+")
_ARBITRARY_NAME: Final = "\0/\0"
"""A placeholder name that only catch-all patterns match."""


class FilterRule(NamedTuple):
    includes: bool
    pattern: str

    def __str__(self) -> str:
        return f"--{'include' if self.includes else 'exclude'} {self.pattern!r}"


class NameFilter:
    """Decides whether a name below the source is selected. The last matching rule decides, as in aws-cli.

    If no rule matches, the result is the opposite of the first rule: `--include '*.jpg'` alone excludes everything
    else. A pattern that matches a folder matches everything in it.
    """

    def __init__(self, rules: Sequence[FilterRule]) -> None:
        self.rules = tuple(rules)
        self._patterns = [(rule.includes, _Pattern(rule)) for rule in reversed(rules)]
        self._default = not rules or not rules[0].includes

    def __call__(self, name: str) -> bool:
        for includes, pattern in self._patterns:
            if pattern.matches(name):
                return includes
        return self._default

    def may_match_below(self, folder: str) -> bool:
        """Return whether any name below `folder` can be selected."""
        for includes, pattern in self._patterns:
            if includes or pattern.matches(f"{folder}/{_ARBITRARY_NAME}"):
                return includes
        return self._default

    @property
    def selects_by_default(self) -> bool:
        """Whether names that no specific rule matches are selected."""
        return self(_ARBITRARY_NAME)


def matches_file_name(key: str, text: str) -> bool:
    """Return whether the last component of `key` contains `text` or matches it as a glob, ignoring case.

    If `text` has a slash, the whole key is compared.
    """
    name = key if "/" in text else key.rstrip("/").rpartition("/")[2]
    name, text = (normalize("NFC", each).casefold() for each in (name, text))
    return text in name or fnmatchcase(name, text)


class _Pattern:
    """A compiled glob pattern, in which `*` also matches slashes.

    A trailing slash matches only folders. A pattern with any other slash is relative to the source, and one without
    matches at any depth.
    """

    def __init__(self, rule: FilterRule) -> None:
        written = normalize("NFC", rule.pattern)
        anchor = _ANCHOR.match(written)
        text = written[anchor.end() if anchor else 0 :].rstrip("/")
        if text in ("", ".") or written.startswith(("s3://", "../")):
            raise UsageError(f"{rule} matches nothing: write a name or path below the source, such as 'logs/*.gz'")
        self._folders_only = written.endswith("/")
        self._at_any_depth = anchor is None and "/" not in text
        # `**/` also matches zero folders, and a name with brackets matches itself.
        globs = {text, re.sub(r"(?<![^/])\*\*/", "", text), written.rstrip("/")}
        self._match = re.compile("|".join([*map(translate, sorted(globs)), re.escape(text) + r"\Z"])).match

    def matches(self, name: str) -> bool:
        components = normalize("NFC", name).split("/")
        count = len(components) - self._folders_only
        if self._at_any_depth and any(map(self._match, components[:count])):
            return True
        return any(self._match("/".join(components[:end])) for end in range(1, count + 1))
