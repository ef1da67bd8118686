"""Parses command-line locations: `s3://BUCKET/KEY`, `ALIAS:BUCKET/KEY`, a local path or `-`."""

from __future__ import annotations

from collections.abc import Container
from typing import Final, NamedTuple

from anvil.s3.client import ObjectPath
from anvil.s3.errors import UsageError

STREAM: Final = "-"
ENVIRONMENT_ALIAS: Final = "s3"
_SCHEME: Final = "s3://"


class RemoteLocation(NamedTuple):
    alias: str
    """The endpoint's alias, or `ENVIRONMENT_ALIAS` for the endpoint configured in the environment."""
    place: ObjectPath

    def __str__(self) -> str:
        start = _SCHEME if self.alias == ENVIRONMENT_ALIAS else f"{self.alias}:"
        return start + (str(self.place) if self.place.key else self.place.bucket)

    def at(self, key: str, version: str = "") -> RemoteLocation:
        return RemoteLocation(self.alias, ObjectPath(self.place.bucket, key, version))

    def folder(self) -> RemoteLocation:
        """Return this location as a folder, adding a trailing slash to a non-empty key if necessary."""
        key = self.place.key
        return self.at(key + "/") if key and not key.endswith("/") else self


class LocalLocation(NamedTuple):
    path: str

    def __str__(self) -> str:
        return self.path


Location = RemoteLocation | LocalLocation


def parse_location(text: str, aliases: Container[str]) -> Location:
    """Parse a local or remote location. Text with a slash before its colon, such as `./a:b`, is a local path."""
    if text.startswith(_SCHEME):
        return RemoteLocation(ENVIRONMENT_ALIAS, _parse_path(text, text.removeprefix(_SCHEME)))
    alias, colon, rest = text.partition(":")
    if not colon or "/" in alias or len(alias) < 2:
        return LocalLocation(text)
    if alias not in aliases:
        raise UsageError(f"there is no alias {alias!r} (`anvil alias list`); for a file write ./{text}")
    return RemoteLocation(alias, _parse_path(text, rest.lstrip("/") if rest.startswith("//") else rest))


def parse_remote(text: str, aliases: Container[str]) -> RemoteLocation:
    found = parse_location(text, aliases)
    if isinstance(found, LocalLocation):
        alias, _, path = text.partition("/")
        if alias in aliases:  # This is how mc writes a location.
            raise UsageError(f"{text!r} is a local path; an alias needs a colon, as in {f'{alias}:{path}'!r}")
        raise UsageError(f"{text!r} is no bucket or object: write s3://BUCKET/KEY or ALIAS:BUCKET/KEY")
    return found


def _parse_path(text: str, rest: str) -> ObjectPath:
    try:
        text.encode()
    except UnicodeEncodeError as error:
        raise UsageError(f"{text!r} is not in UTF-8, as keys are") from error
    bucket, _, key = rest.partition("/")
    if not bucket and key:
        raise UsageError(f"{text!r} names no bucket")
    return ObjectPath(bucket, key)
