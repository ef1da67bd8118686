"""The reference model of two regions: which versions each must have, and which keys it must refuse. It does no I/O."""

from __future__ import annotations

import enum
import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.model.reference import require

MARKER = ""
"""The ETag of a delete marker."""


class Entry(NamedTuple):
    """A version as a listing shows it. Its `id` is empty if the response to its write was lost."""

    key: str
    id: str
    etag: str


def etag_of(body: bytes) -> str:
    return f'"{hashlib.md5(body, usedforsecurity=False).hexdigest()}"'


@dataclass
class Contents:
    """What one region must have, and what it may have, in one bucket."""

    is_versioned: bool
    required: list[Entry] = field(default_factory=list)
    """The oldest comes first."""
    possible: set[Entry] = field(default_factory=set)
    compared: set[Entry] = field(default_factory=set)
    """What the last listing had. Clients delete and overwrite only these, so that they cannot hide a loss."""
    written: set[Entry] = field(default_factory=set)
    """Every write that was ever begun."""

    def copy(self) -> Contents:
        return Contents(self.is_versioned, [*self.required], {*self.possible}, {*self.compared}, self.written)

    def begin_write(self, key: str, etag: str) -> None:
        self.possible.add(Entry(key, "", etag))
        self.written.add(Entry(key, "", etag))
        for entry in self.required[:] if not self.is_versioned else ():
            if entry.key == key:
                self.begin_deletion(entry)

    def acknowledge_write(self, entry: Entry) -> None:
        if entry.etag != MARKER:  # An earlier marker of the key may still be in doubt.
            self.possible.discard(entry._replace(id=""))
        if not self.is_versioned:
            self.possible -= {each for each in self.possible if each.key == entry.key and each.id}
        self.required.append(entry)

    def begin_deletion(self, entry: Entry) -> None:
        self.required.remove(entry)
        self.compared.discard(entry)
        self.possible.add(entry)

    def acknowledge_deletion(self, entry: Entry) -> None:
        self.possible.discard(entry)

    def compare(self, listed: Sequence[Entry], place: str) -> None:
        """Require that a listing, with each key's oldest version first, is allowed. It then settles all doubts."""
        found, required = set(listed), set(self.required)
        lost = sorted(required - found)
        require(not lost, f"{place} has lost {len(lost)} acknowledged writes, such as {lost[:3]}.")
        extra = sorted(each for each in found - required if not {each, each._replace(id="")} & self.possible)
        require(
            not extra, f"{place} has {len(extra)} versions that were deleted or never written, such as {extra[:3]}."
        )
        require(len(found) == len(listed), f"{place} lists a version twice.")
        order = sorted((each for each in listed if each in required), key=lambda each: each.key)
        expected = sorted(self.required, key=lambda each: each.key)
        swapped = sorted({one.key for one, other in zip(order, expected, strict=True) if one != other})
        require(not swapped, f"{place} has the versions of {swapped} in another order than they were written.")
        self.required, self.possible, self.compared = list(listed), set(), found


@dataclass
class Pair:
    """A bucket with a standby."""

    home: str
    sides: dict[str, Contents]
    """What the regions that take its writes have. There are two from a failover until the other region returns."""
    confirmed: set[Entry] = field(default_factory=set)
    """What the standby has at least, unless clients have deleted it."""
    inherited: set[Entry] = field(default_factory=set)
    """What the standby had at the failover."""
    may_revive: bool = False
    """Whether a restore may have brought back versions that were deleted."""

    def move_to(self, region: str) -> None:
        self.home, self.sides = region, {region: self.sides[self.home]}

    def fail_over(self, region: str, listed: Sequence[Entry]) -> None:
        old, found = self.sides[self.home], set(listed)
        lost = sorted((self.confirmed & {*old.required}) - found)
        require(not lost, f"The standby in {region} lacks {len(lost)} versions that it had, such as {lost[:3]}.")
        contents = Contents(is_versioned=True, possible={*old.written})
        contents.compare(listed, f"The standby in {region}")
        contents.written = old.written
        self.home, self.sides[region], self.inherited = region, contents, found

    def reunite(self, region: str, listed: Sequence[Entry], place: str) -> None:
        """Require that the bucket has what its region had, and all that only the other one has acknowledged."""
        contents = self.sides.pop(self.home)
        for other in self.sides.values():
            contents.required += [each for each in other.required if each not in self.inherited]
            contents.possible |= other.possible - self.inherited
        if self.may_revive:
            contents.possible |= contents.written
        if self.sides:  # The model does not know the order of two regions' writes.
            places = {entry: index for index, entry in enumerate(listed)}
            contents.required.sort(key=lambda entry: places.get(entry, 0))
        contents.compare(listed, place)
        self.home, self.sides, self.confirmed, self.may_revive = region, {region: contents}, {*listed}, False


class Access(enum.Enum):
    WORKS = enum.auto()
    ARRIVING = enum.auto()
    """The key has been granted, and may not work yet."""
    ENDING = enum.auto()
    """The key has been revoked, and may still work."""
    REFUSED = enum.auto()


@dataclass
class Key:
    """An access key, which belongs to an IAM user or to an app."""

    name: str
    tenant: str
    """The tenant of its app, or empty for a user."""
    access_key: str
    secret_key: str
    access: dict[str, Access]
    """By region."""
    reached: set[str]
    """The regions that must have its last change."""

    @property
    def is_revoked(self) -> bool:
        return bool({Access.ENDING, Access.REFUSED} & {*self.access.values()})

    def is_settled_in(self, region: str) -> bool:
        return region not in self.reached or self.access[region] in (Access.WORKS, Access.REFUSED)

    def begin_revocation(self) -> None:
        self.access |= {region: Access.ENDING for region, each in self.access.items() if each is not Access.REFUSED}

    def observe(self, region: str, works: bool) -> None:
        """Record a region's answer. Once it has shown a change, it must not go back."""
        access = self.access[region]
        require(access is not Access.REFUSED or not works, f"The revoked key of {self.name} works again in {region}.")
        require(access is not Access.WORKS or works, f"The valid key of {self.name} is refused in {region}.")
        if (access, works) in ((Access.ARRIVING, True), (Access.ENDING, False)):
            self.access[region] = Access.WORKS if works else Access.REFUSED


@dataclass
class Model:
    contents: dict[str, dict[str, Contents]]
    """What each regional database has, by region and bucket."""
    homes: dict[str, str] = field(default_factory=dict)
    """The region of each bucket in the global database."""
    keys: dict[str, Key] = field(default_factory=dict)

    def copy(self) -> Model:
        """Return the state of the buckets, without the keys."""
        contents = {
            region: {name: each.copy() for name, each in held.items()} for region, held in self.contents.items()
        }
        return Model(contents, dict(self.homes))

    def buckets_of(self, region: str) -> list[str]:
        return sorted(name for name, home in self.homes.items() if home == region)
