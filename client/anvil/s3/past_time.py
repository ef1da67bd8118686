"""Finds the version that was current at a past time, unless a lifecycle rule may have removed it.

A removed version leaves no trace. But it can expire only once its successor is old enough and has enough newer
versions, so the oldest remaining version after that time shows whether one can be missing. Filters by tags or size
count as matching, because those of a removed version are unknown.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import chain
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from anvil.s3.bucket_requests import BucketRequests
from anvil.s3.errors import CommandFailed, FatalError, MalformedResponse, S3ResponseError
from anvil.s3.protocol import Version, read_document, versions_query

_DAY_SECONDS: Final = 86400.0


class UnknownPastError(CommandFailed):
    """A lifecycle rule may have removed the version that an object had at a past time."""


class _Expiry(NamedTuple):
    prefix: str
    days: int
    kept: int = 0
    """The number of noncurrent versions that never expire."""


class _Rules(NamedTuple):
    of_versions: list[_Expiry]
    of_keys: list[_Expiry]
    """The expiries that can remove a key's last version and delete marker."""
    day_seconds: float = _DAY_SECONDS
    cause: str = "a lifecycle rule"


_STRICTEST_RULES: Final = _Rules(
    [_Expiry("", 1)], [_Expiry("", 1)], cause="a lifecycle rule (allow s3:GetLifecycleConfiguration to check that)"
)


class PastTime:
    """The end of the second `moment`, for the keys that begin with `prefix`."""

    def __init__(self, objects: BucketRequests, prefix: str, moment: datetime) -> None:
        self.moment = moment
        self._rules = _fetch_rules(objects, prefix)

    def version_of(self, current: Version, older: Iterable[Version]) -> Version | None:
        """Return the version that was current, or None if the object did not exist. Raise `UnknownPastError`."""
        found, successor, newer = None, None, 0
        for version in chain([current], older):
            if version.modified.replace(microsecond=0) <= self.moment:
                found = version
                break
            successor, newer = version, newer + 1
        if successor is not None:
            self.require_no_gap(successor, newer - 1)
        if found is None and any(current.key.startswith(each) for each in self._erased_prefixes()):
            raise self._unknown()
        return None if found is None or found.is_marker else found

    def require_no_gap(self, successor: Version, noncurrent: int) -> None:
        """Raise `UnknownPastError` if the version before `successor` can have expired.

        `noncurrent` is the number of noncurrent versions from `successor` on.
        """
        for prefix, days, kept in self._rules.of_versions:
            is_selected = successor.key.startswith(prefix) and noncurrent >= kept
            if is_selected and (not days or self._has_passed(successor.modified, days)):
                raise self._unknown()

    def incompleteness(self, folder: str) -> str | None:
        """Return why a folder may lack every trace of objects that it had, or None if it cannot."""
        if not any(_common_prefix(folder, each) is not None for each in self._erased_prefixes()):
            return None
        return f"objects of that time may be missing, because {self._rules.cause} may have removed all their versions"

    def may_have_gaps(self, folder: str) -> bool:
        """Return whether a rule can have removed any version that was current in a folder at that time."""
        return bool(self.incompleteness(folder)) or any(
            _common_prefix(folder, prefix) is not None and (not days or self._has_passed(self.moment, days))
            for prefix, days, _ in self._rules.of_versions
        )

    def _erased_prefixes(self) -> Iterator[str]:
        return (each.prefix for each in self._rules.of_keys if self._has_passed(self.moment, each.days))

    def _has_passed(self, since: datetime, days: int) -> bool:
        length = self._rules.day_seconds
        due = since.timestamp() + days * length
        if length == _DAY_SECONDS:
            due += length - due % length  # Expiry waits for the next midnight UTC.
        return due <= datetime.now(UTC).timestamp()

    def _unknown(self) -> UnknownPastError:
        return UnknownPastError(
            f"its state at that time is unknown, because {self._rules.cause} may have removed a version: choose a "
            "later time, or one of the versions that `anvil ls --versions` lists"
        )


def _fetch_rules(objects: BucketRequests, prefix: str) -> _Rules:
    """Read the rules. Anvil tells them to whoever may list the versions, and other stores ignore that parameter."""
    try:
        response = objects.send("GET", "", versions_query(prefix, limit=1) | {"x-anvil-lifecycle": "true"})
        if (root := read_document(response.body)).tag != "LifecycleConfiguration":
            root = read_document(objects.send("GET", "", {"lifecycle": ""}).body)
    except S3ResponseError as error:
        if error.code in ("NoSuchLifecycleConfiguration", "NotImplemented"):
            return _Rules([], [])
        if isinstance(error, FatalError) or error.code != "AccessDenied":
            raise
        return _STRICTEST_RULES
    try:
        return _read_rules(root, float(response.headers.get("x-anvil-day-seconds", _DAY_SECONDS)))
    except ValueError as error:
        raise MalformedResponse(str(error)) from error


def _read_rules(root: Element, day_seconds: float) -> _Rules:
    of_versions, of_keys, without_markers = [], [], []
    for rule in root.iterfind("Rule[Status='Enabled']"):
        prefix = "".join(each.text or "" for each in rule.iter("Prefix"))
        days, kept = (
            int(rule.findtext(f"NoncurrentVersionExpiration/{name}") or 0)
            for name in ("NoncurrentDays", "NewerNoncurrentVersions")
        )
        if days or kept:
            of_versions.append(_Expiry(prefix, days, kept))
        if marker_days := int(rule.findtext("DelMarkerExpiration/Days") or 0):
            of_keys.append(_Expiry(prefix, marker_days))
        if rule.findtext("Expiration/ExpiredObjectAllVersions") == "true":
            of_keys.append(_Expiry(prefix, 0))  # The days count from a creation, which may be long before.
        if any(each.text != "false" for each in rule.iterfind("Expiration/*")):
            without_markers.append(prefix)
    of_keys += [
        expiry._replace(prefix=common)
        for expiry in of_versions
        for prefix in without_markers
        if not expiry.kept and (common := _common_prefix(expiry.prefix, prefix)) is not None
    ]
    return _Rules(of_versions, of_keys, day_seconds)


def _common_prefix(first: str, second: str) -> str | None:
    """Return the prefix of the keys that have both prefixes, or None if there are none."""
    shorter, longer = sorted((first, second))
    return longer if longer.startswith(shorter) else None
