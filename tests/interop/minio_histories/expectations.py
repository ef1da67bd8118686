"""States what Anvil must serve after an import, given what both stores have served before."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Any

from tests.interop.minio_histories.observation import ObjectName, ServedObjects, ServedVersion, StoreState


def require_equal(found: Mapping[Any, Any], expected: Mapping[Any, Any], subject: str) -> None:
    names = sorted(name for name in found.keys() | expected.keys() if found.get(name) != expected.get(name))
    lines = [f"\n{name}\n  found    {found.get(name)}\n  expected {expected.get(name)}" for name in names]
    assert not lines, f"{subject}:{''.join(lines)}"


def without_headers(objects: ServedObjects) -> ServedObjects:
    return {name: tuple(each._replace(headers="") for each in versions) for name, versions in objects.items()}


class Expectations:
    def __init__(self, is_revoked: Callable[[str], bool]) -> None:
        self._is_revoked = is_revoked
        self.minio = self.anvil = StoreState({}, {}, set(), {})
        """The latest state of each store."""
        self.closed_buckets: set[str] = set()
        self._deleted_buckets: set[str] = set()
        self._changed_at_anvil: set[ObjectName] = set()
        self._changed_on_both_sides: set[ObjectName] = set()
        self._written: defaultdict[ObjectName, set[object]] = defaultdict(set)
        self._deleted: defaultdict[ObjectName, set[object]] = defaultdict(set)
        self._imported: defaultdict[ObjectName, set[ServedVersion]] = defaultdict(set)

    def record_minio(self, state: StoreState) -> None:
        self._changed_on_both_sides |= self._changed_at_anvil & _changed_objects(self.minio, state)
        self.minio = state

    def record_anvil(self, state: StoreState) -> None:
        """Record the changes that clients have made at Anvil."""
        for name in _changed_objects(self.anvil, state):
            self._changed_at_anvil.add(name)
            before, after = _writes(self.anvil, name), _writes(state, name)
            self._written[name] = (self._written[name] & after) | (after - before)
            self._deleted[name] |= before - after
        self._deleted_buckets |= self.anvil.settings.keys() - state.settings.keys()
        self.closed_buckets |= self.anvil.public_buckets - state.public_buckets
        self.anvil = state

    def check_nothing_is_undone(self, state: StoreState) -> None:
        """Check that every write, deletion and revocation at Anvil still holds."""
        for name in self._changed_at_anvil:
            assert self._written[name] <= _writes(state, name), f"A write of {name} at Anvil is lost."
            assert not self._deleted[name] & _writes(state, name), f"A deleted version of {name} has returned."
        assert not self._deleted_buckets & state.settings.keys(), "A deleted bucket has returned."
        assert not self.closed_buckets & state.public_buckets, "A deleted policy has returned."
        revived = [name for (name, _), allowed in state.rights.items() if allowed and self._is_revoked(name)]
        assert not revived, f"The revoked keys {revived} work again."

    def check_rewritten_versions(self, state: StoreState, report: str) -> None:
        """Check that the import has kept and reported each version that MinIO has rewritten under the same ID."""
        for name in self.minio.objects.keys() - self._changed_at_anvil:
            times = {each.id: each.modified for each in self.minio.objects[name] if each.id != "null"}
            for copy in self.anvil.objects.get(name, ()):
                if times.get(copy.id, copy.modified) != copy.modified:
                    conflict = f"(version {copy.id}): in conflict: the source changed it in place"
                    assert conflict in report, f"The import is silent about the rewritten version {copy.id}."
                    assert copy in state.objects[name], f"The copy of the rewritten version {copy.id} has changed."
                    self._changed_on_both_sides.add(name)

    def check_import(self, state: StoreState) -> None:
        """Check an import that has applied MinIO's deletions too."""
        self.check_nothing_is_undone(state)
        buckets, expected = self.minio.settings.keys() - self._deleted_buckets, {}
        for name in {*self.minio.objects, *self.anvil.objects}:
            side = self.minio if name[0] in buckets and name not in self._changed_at_anvil else self.anvil
            if name in self._changed_on_both_sides:
                known = _writes(self.minio, name) | _writes(self.anvil, name)
                assert _writes(state, name) <= known, f"Neither store had these versions: {state.objects[name]}"
                side = state
            expected[name] = side.objects.get(name)
        require_equal(state.objects, expected, "Anvil serves other objects")
        rights = {key: [] if self._is_revoked(key[0]) else allowed for key, allowed in self.minio.rights.items()}
        require_equal(state.rights, rights, "Keys have other rights")
        assert state.settings.keys() == buckets | self.anvil.settings.keys(), f"Anvil has {list(state.settings)}."
        assert state.public_buckets & buckets <= self.minio.public_buckets, "A private bucket is public."
        # A new policy is withheld from a bucket that has objects which no import wrote.
        for bucket in buckets - self.closed_buckets - {bucket for bucket, _ in self._changed_at_anvil}:
            found, wanted = ((each.settings[bucket], bucket in each.public_buckets) for each in (state, self.minio))
            assert found == wanted, f"{bucket} has the settings {found} instead of {wanted}."
        for name, versions in state.objects.items():
            self._imported[name].update(versions)
        self.anvil = state

    @property
    def has_conflicts(self) -> bool:
        return bool(self._changed_on_both_sides or self.only_at_minio())

    def only_at_minio(self) -> list[tuple[ObjectName, ServedVersion]]:
        """Return the versions whose content Anvil has never had under their ID."""
        return [
            (name, version)
            for name, versions in without_headers(self.minio.objects).items()
            for version in versions
            if (version.id, version.digest)
            not in {(each.id, each.digest) for each in (*self._imported[name], *self.anvil.objects.get(name, ()))}
        ]


def _writes(state: StoreState, name: ObjectName) -> set[object]:
    return {each.write for each in state.objects.get(name, ())}


def _changed_objects(before: StoreState, after: StoreState) -> set[ObjectName]:
    return {name for name in {*before.objects, *after.objects} if before.objects.get(name) != after.objects.get(name)}
