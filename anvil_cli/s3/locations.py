"""Parses command-line locations: `s3://BUCKET/KEY`, `ALIAS:BUCKET/KEY`, a local path or `-`."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass
from typing import Final

from anvil.s3.errors import UsageMistaken
from anvil_cli.s3.client import Place

STREAM: Final = "-"
ENVIRONMENT: Final = "s3"
_SCHEME: Final = "s3://"


@dataclass(frozen=True, slots=True)
class Remote:
    alias: str
    """The endpoint's alias, or `ENVIRONMENT` for the endpoint configured in the environment."""
    place: Place

    def __str__(self) -> str:
        start = _SCHEME if self.alias == ENVIRONMENT else f"{self.alias}:"
        return start + (str(self.place) if self.place.key else self.place.bucket)

    def at(self, key: str) -> Remote:
        return Remote(self.alias, Place(self.place.bucket, key))

    def folder(self) -> Remote:
        """Return this location as a folder, adding a trailing slash to a non-empty key if necessary."""
        key = self.place.key
        return self.at(key + "/") if key and not key.endswith("/") else self


@dataclass(frozen=True, slots=True)
class Local:
    path: str

    def __str__(self) -> str:
        return self.path


Location = Remote | Local


def location(text: str, aliases: Container[str]) -> Location:
    """Parse a local or remote location. Text with a slash before its colon, such as `./a:b`, is a local path."""
    if text.startswith(_SCHEME):
        return Remote(ENVIRONMENT, _place(text, text.removeprefix(_SCHEME)))
    alias, colon, rest = text.partition(":")
    if not colon or "/" in alias or len(alias) < 2:
        return Local(text)
    if alias not in aliases:
        raise UsageMistaken(f"there is no alias {alias!r} (`anvil alias list`); for a file write ./{text}")
    return Remote(alias, _place(text, rest.lstrip("/") if rest.startswith("//") else rest))


def remote(text: str, aliases: Container[str]) -> Remote:
    found = location(text, aliases)
    if isinstance(found, Local):
        raise UsageMistaken(f"{text!r} is no bucket or object: write s3://BUCKET/KEY or ALIAS:BUCKET/KEY")
    return found


def _place(text: str, rest: str) -> Place:
    try:
        text.encode()
    except UnicodeEncodeError as error:
        raise UsageMistaken(f"{text!r} is not in UTF-8, as keys are") from error
    bucket, _, key = rest.partition("/")
    if not bucket and key:
        raise UsageMistaken(f"{text!r} names no bucket")
    return Place(bucket, key)
