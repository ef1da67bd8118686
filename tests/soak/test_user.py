"""A user of the soak finds what a store does wrong. The store here is a dictionary behind the client's interface."""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Mapping

import pytest

from benchmarks.soak.load import Tally, percentile
from benchmarks.soak.s3_client import Bytes, SoakResponse
from benchmarks.soak.user import MAX_VERSIONS, PLAIN, VERSIONED, Material, User, WrongAnswer

MATERIAL = Material(1)


class DictionaryStore:
    """As much of S3 as a user asks for."""

    def __init__(self) -> None:
        self.plain: dict[str, bytes] = {}
        self.versions: dict[tuple[str, str], bytes | None] = {}
        self.uploads: dict[str, dict[int, bytes]] = {}
        self.finished: dict[str, bytes] = {}
        self.buckets: dict[str, set[str]] = {}
        self._numbers = itertools.count(1)

    def break_off(self, method: str, path: str, body: Bytes) -> None:
        pass

    def call(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: Bytes = b"",
    ) -> SoakResponse:
        _, bucket, *rest = path.split("/", 2)
        key = rest[0] if rest else ""
        query, headers, body = query or {}, headers or {}, bytes(body)
        if bucket.startswith("soak-brief"):
            return self._brief(method, bucket, key)
        if "uploads" in query or "uploadId" in query:
            return self._upload(method, key, query, body)
        if bucket == VERSIONED:
            return self._versioned(method, key, query, body)
        return self._plain(method, key, query, headers, body)

    def _plain(
        self, method: str, key: str, query: Mapping[str, str], headers: Mapping[str, str], body: bytes
    ) -> SoakResponse:
        if not key:
            if "delete" in query:
                for name in re.findall(r"<Key>([^<]+)</Key>", body.decode()):
                    self.plain.pop(name, None)
                return SoakResponse(200, {}, b"<DeleteResult/>")
            names = sorted(name for name in self.plain if name.startswith(query["prefix"]))
            return SoakResponse(200, {}, "".join(f"<Key>{name}</Key>" for name in names).encode())
        match method:
            case "PUT" if "tagging" in query:
                return SoakResponse(200, {}, b"")
            case "PUT":
                source = headers.get("x-amz-copy-source")
                self.plain[key] = self.plain[source.split("/", 2)[2]] if source else body
                return SoakResponse(200, {}, b"")
            case "DELETE":
                self.plain.pop(key, None)
                return SoakResponse(204, {}, b"")
        if key not in self.plain:
            return SoakResponse(404, {}, b"")
        content = self.plain[key]
        if asked := headers.get("Range"):
            first, last = map(int, asked.removeprefix("bytes=").split("-"))
            return SoakResponse(206, {}, content[first : last + 1])
        return SoakResponse(200, {"content-length": str(len(content))}, b"" if method == "HEAD" else content)

    def _versioned(self, method: str, key: str, query: Mapping[str, str], body: bytes) -> SoakResponse:
        if "versions" in query:
            ids = [id for name, id in self.versions if name.startswith(query["prefix"])]
            return SoakResponse(200, {}, "".join(f"<VersionId>{id}</VersionId>" for id in ids).encode())
        if "versionId" in query:
            place = (key, query["versionId"])
            if method == "DELETE":
                self.versions.pop(place, None)
                return SoakResponse(204, {}, b"")
            return SoakResponse(200, {}, self.versions[place] or b"")
        id = str(next(self._numbers))
        self.versions[key, id] = None if method == "DELETE" else body
        return SoakResponse(204 if method == "DELETE" else 200, {"x-amz-version-id": id}, b"")

    def _upload(self, method: str, key: str, query: Mapping[str, str], body: bytes) -> SoakResponse:
        if "uploads" in query:
            id = str(next(self._numbers))
            self.uploads[id] = {}
            return SoakResponse(200, {}, f"<UploadId>{id}</UploadId>".encode())
        id = query["uploadId"]
        if method == "PUT":
            self.uploads[id][int(query["partNumber"])] = body
            return SoakResponse(200, {"etag": '"e"'}, b"")
        if method == "DELETE":
            del self.uploads[id]
            return SoakResponse(204, {}, b"")
        if id in self.uploads:
            self.finished[id] = b"".join(part for _, part in sorted(self.uploads.pop(id).items()))
            self.plain[key] = self.finished[id]
        return SoakResponse(200, {}, b"")

    def _brief(self, method: str, bucket: str, key: str) -> SoakResponse:
        if method == "PUT":
            self.buckets.setdefault(bucket, set()).update([key] if key else [])
            return SoakResponse(200, {}, b"")
        if key:
            self.buckets[bucket].discard(key)
            return SoakResponse(204, {}, b"")
        if self.buckets[bucket]:
            return SoakResponse(409, {}, b"")
        del self.buckets[bucket]
        return SoakResponse(204, {}, b"")


def busy(store: DictionaryStore, turns: int, seed: int = 1) -> User:
    user = User(0, store, MATERIAL, seed)  # type: ignore[arg-type] # the client's interface, not the client
    for _ in range(turns):
        user.act()
    return user


def test_a_store_that_does_it_right_gets_no_complaint() -> None:
    store = DictionaryStore()
    user = User(0, store, MATERIAL, 1)  # type: ignore[arg-type]
    done = {user.act() for _ in range(1500)}
    assert {"put", "multipart", "aborted multipart", "brief bucket", "delete version", "broken off", "copy"} <= done
    assert user.read_everything() == len(store.plain) + len(store.versions)
    assert not store.uploads
    assert not store.buckets
    user.remove_everything()
    assert (store.plain, store.versions) == ({}, {})


def test_what_it_keeps_is_bounded() -> None:
    store = DictionaryStore()
    user = User(0, store, MATERIAL, 2)  # type: ignore[arg-type]
    for _ in range(1500):
        user.act()
        assert len(store.plain) <= 71
        assert len(store.versions) <= 8 * MAX_VERSIONS
    assert user.written_bytes > 0
    assert user.bucket_changes > 0


def lose_a_key(store: DictionaryStore) -> None:
    store.plain.pop(next(iter(store.plain)))


def flip_a_byte(store: DictionaryStore) -> None:
    key = next(key for key, content in store.plain.items() if content)
    content = store.plain[key]
    store.plain[key] = bytes([content[0] ^ 1]) + content[1:]


def flip_a_byte_of_a_version(store: DictionaryStore) -> None:
    place = next(place for place, content in store.versions.items() if content)
    store.versions[place] = bytes(len(store.versions[place] or b""))


@pytest.mark.parametrize("harm", [lose_a_key, flip_a_byte, flip_a_byte_of_a_version])
def test_harm_is_found(harm: Callable[[DictionaryStore], None]) -> None:
    store = DictionaryStore()
    user = busy(store, 300)
    harm(store)
    with pytest.raises(WrongAnswer):
        user.read_everything()


def test_a_key_that_came_back_is_found_by_the_listing() -> None:
    store = DictionaryStore()
    user = busy(store, 300)
    store.plain["user-0/inline-999"] = b"undead"
    with pytest.raises(WrongAnswer, match="listing"):
        user.remove_everything()


def test_the_same_seed_does_the_same() -> None:
    first, second = DictionaryStore(), DictionaryStore()
    busy(first, 200, seed=5)
    busy(second, 200, seed=5)
    assert first.plain == second.plain
    assert f"/{PLAIN}/" not in first.plain


def test_the_tally_counts_and_forgets() -> None:
    tally = Tally()
    for number in range(100):
        tally.add("put" if number % 2 else "get", (number + 1) / 1000)
    for number in range(30):
        tally.fail(f"failure {number}")
    told = tally.take()
    assert told["operations"] == {"put": 50, "get": 50}
    assert (told["p50_ms"], told["p99_ms"]) == (pytest.approx(50.0), pytest.approx(99.0))
    assert (told["errors"], len(told["error_texts"])) == (30, 20)
    again = tally.take()
    assert (again["operations"], again["p99_ms"], again["errors"]) == ({}, 0.0, 30)


def test_percentiles() -> None:
    assert percentile([], 0.99) == 0
    assert percentile([1.0], 0.99) == 1.0
    assert percentile([1.0, 2.0], 0.5) == 1.0
