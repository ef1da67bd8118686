"""The reference model: what each key must hold now, and what it held at any earlier time. It does no I/O."""

from __future__ import annotations

import hashlib
import math
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

PLAIN, VERSIONED, LOCKED, REPLICATED, LAKE = BUCKETS = ("plain", "versioned", "locked", "replicated", "lake")
VERSIONED_BUCKETS = (VERSIONED, LOCKED, REPLICATED)
NULL = "null"
"""The version ID in a bucket without versioning."""


class Violation(AssertionError):
    """The deployment has broken a promise."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise Violation(message)


class Name(NamedTuple):
    bucket: str
    key: str


TABLE = Name("(catalog)", "orders")
"""The Iceberg table. It has one version, whose `note` lists the IDs of its snapshots."""


class Piece(NamedTuple):
    """A recipe for bytes, so that the model's history does not have to keep them."""

    seed: int
    size: int
    is_text: bool = False

    def generate(self) -> bytes:
        if not self.is_text:
            return hashlib.shake_128(b"%d" % self.seed).digest(self.size)
        lines = b"".join(b"%d: line %d\n" % (self.seed, number) for number in range(101))
        return (lines * (self.size // len(lines) + 1))[: self.size]


@dataclass(frozen=True)
class Version:
    """An object version or a delete marker. An empty `id` or `etag` is not known yet, and matches any."""

    id: str = ""
    etag: str = ""
    is_marker: bool = False
    size: int = 0
    digest: str = ""
    note: str = ""
    tag: str = ""
    storage_class: str = "STANDARD"
    has_customer_key: bool = False
    has_legal_hold: bool = False
    has_retention: bool = False
    is_lost: bool = False
    """Whether the version is listed, but cannot be read."""
    pieces: tuple[Piece, ...] = field(default=(), repr=False, compare=False)

    @property
    def body(self) -> bytes:
        return b"".join(piece.generate() for piece in self.pieces)

    @property
    def is_locked(self) -> bool:
        return self.has_legal_hold or self.has_retention

    def holding(self, *pieces: Piece) -> Version:
        body = replace(self, pieces=pieces).body
        return replace(self, pieces=pieces, size=len(body), digest=digest_of(body))

    def as_seen(self, seen: Version) -> Version:
        """Fill in what only the deployment can know."""
        return replace(self, id=self.id or seen.id, etag=self.etag or seen.etag, is_lost=seen.is_lost)

    def explains(self, seen: Version) -> bool:
        """Compare everything except whether the content is lost."""
        return self.as_seen(seen) == (replace(seen, digest=self.digest) if seen.is_lost else seen)


Versions = tuple[Version, ...]
"""All versions of a key, newest first."""
State = Mapping[Name, Versions]
VersionName = tuple[str, str, str]
"""A bucket, a key and a version ID."""


def digest_of(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()[:16]


def explains(expected: Versions, seen: Versions) -> bool:
    return len(expected) == len(seen) and all(map(Version.explains, expected, seen, strict=True))


def current(versions: Versions) -> Version | None:
    return versions[0] if versions and not versions[0].is_marker else None


def by_version(state: State) -> dict[VersionName, Version]:
    return {(*name, version.id): version for name, versions in state.items() for version in versions}


def lost_in(state: State) -> set[VersionName]:
    return {name for name, version in by_version(state).items() if version.is_lost}


@dataclass(frozen=True)
class Upload:
    """An open multipart upload, whose parts have all been acknowledged."""

    id: str
    name: Name
    version: Version
    etags: tuple[str, ...]
    uploaded_at: float


@dataclass(frozen=True)
class _Change:
    """A key got these versions at some time between `began` and `ended`."""

    began: float
    ended: float
    versions: Versions


class Model:
    """Several threads may use it at once, if no two of them change the same key."""

    def __init__(self) -> None:
        self.uploads: dict[str, Upload] = {}
        self._history: dict[Name, list[_Change]] = {}
        self._doubts: list[tuple[float, State]] = []

    @property
    def state(self) -> dict[Name, Versions]:
        return {name: versions for name in sorted(self._history) if (versions := self[name])}

    def __getitem__(self, name: Name) -> Versions:
        return self._history[name][-1].versions if name in self._history else ()

    def is_certain(self, name: Name) -> bool:
        return not any(name in changes for _, changes in self._doubts)

    def ever_held(self, name: Name) -> set[str]:
        """Return the digests of all versions that the key has had."""
        return {version.digest for change in self._history.get(name, ()) for version in change.versions}

    def commit(self, changes: State, began: float) -> None:
        for name, versions in changes.items():
            first = _Change(-math.inf, -math.inf, ())
            self._history.setdefault(name, [first]).append(_Change(began, time.time(), versions))

    def doubt(self, changes: State, began: float) -> None:
        """Record a request with an unknown outcome. Either all of its changes have happened, or none."""
        self._doubts.append((began, changes))

    def compare(self, seen: State, *, accept_losses: bool = False) -> None:
        """Require that the deployment equals the model, and settle all doubts."""
        while self._doubts:
            began, changes = self._doubts.pop()
            if all(explains(versions, seen.get(name, ())) for name, versions in changes.items()):
                self.commit(changes, began)
        expected = self.state
        wrong = [name for name in {*expected, *seen} if not explains(self[name], seen.get(name, ()))]
        require(not wrong, _describe(wrong, expected, seen))
        self._learn(seen)
        if not accept_losses:
            lost, known = lost_in(seen), lost_in(expected)
            require(lost <= known, f"These versions cannot be read: {sorted(lost - known)}")

    def go_back(self, seen: State, earliest: float, latest: float) -> None:
        """Require that the deployment equals the model at one instant of that period, and continue from there."""
        spans = {name: self._spans(name, seen.get(name, ()), earliest, latest) for name in {*self._history, *seen}}
        if wrong := [name for name, found in spans.items() if not found]:
            raise Violation(_describe(wrong, self.at(latest), seen))
        for instant in {start for found in spans.values() for start, _, _ in found} | {earliest}:
            state = {
                name: versions
                for name, found in spans.items()
                for start, end, versions in found
                if start <= instant <= end
            }
            if len(state) == len(spans):
                self.commit(state, time.time())
                return self._learn(seen)
        raise Violation("Each key has an earlier state, but there is no instant at which all of them had it.")

    def at(self, instant: float) -> dict[Name, Versions]:
        """Return the state after all changes that had ended by then."""
        return {
            name: [change for change in changes if change.ended <= instant][-1].versions
            for name, changes in self._history.items()
        }

    def _spans(self, name: Name, seen: Versions, earliest: float, latest: float) -> list[tuple[float, float, Versions]]:
        """Return the parts of the period in which the key may have had the versions that were seen."""
        changes = self._history.get(name, [])
        ends = [*(change.ended for change in changes[1:]), math.inf]
        spans = (
            (max(change.began, earliest), min(end, latest), change.versions)
            for change, end in zip(changes, ends, strict=False)
        )
        return [(start, end, versions) for start, end, versions in spans if start <= end and explains(versions, seen)]

    def _learn(self, seen: State) -> None:
        for name, versions in seen.items():
            last = self._history[name][-1]
            self._history[name][-1] = replace(
                last, versions=tuple(map(Version.as_seen, last.versions, versions, strict=False))
            )


def _describe(names: Iterable[Name], expected: State, seen: State) -> str:
    lines = ["These keys differ from the model:"]
    for name in sorted(names)[:5]:
        lines.append(f"{name.bucket}/{name.key}")
        for label, state in (("expected", expected), ("found", seen)):
            lines += [f"  {label} {version}" for version in state.get(name) or ["nothing"]]
    return "\n".join(lines)
