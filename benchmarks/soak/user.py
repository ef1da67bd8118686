"""A simulated user that performs random S3 operations on its own keys.

A response that contradicts the user's writes raises `WrongAnswer`. The numbers of keys, versions and buckets are
bounded, so storage use stays level if the server reclaims space.
"""

from __future__ import annotations

import base64
import contextlib
import random
import re
import zlib
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

from benchmarks.soak.s3_client import Bytes, S3Client, SoakResponse

KIB, MIB = 1 << 10, 1 << 20
PLAIN, VERSIONED = "soak-plain", "soak-versioned"
LARGEST_BYTES = 8 * MIB
PART_BYTES = 5 * MIB
"""S3's minimum size for every part except the last."""
MAX_VERSIONS = 5
XML = 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"'


class SizeClass(NamedTuple):
    """A range of object sizes. Each key stays in one class, which keeps the total size stable."""

    name: str
    keys: int
    share: float
    """The fraction of writes that use this class."""
    smallest: int
    largest: int


CLASSES = (
    SizeClass("empty", 4, 0.05, 0, 0),
    SizeClass("inline", 40, 0.62, 1, 64 * KIB),
    SizeClass("middle", 20, 0.28, 64 * KIB + 1, MIB),
    SizeClass("large", 4, 0.04, MIB, 4 * MIB),
    SizeClass("huge", 1, 0.01, LARGEST_BYTES, LARGEST_BYTES),
)
VERSIONED_KEYS = 8
MULTIPART_KEYS = 2


class WrongAnswer(Exception):
    """The node returned an unexpected response."""


class Stretch(NamedTuple):
    """A byte range of `Material`, which identifies an object's content without copying it."""

    offset: int
    size: int


class Material:
    """An incompressible random buffer. Bodies are slices at random offsets, so they are unlikely to be equal."""

    SPARE = 1 << 20

    def __init__(self, seed: int) -> None:
        self._bytes = memoryview(random.Random(seed).randbytes(LARGEST_BYTES + self.SPARE))

    def cut(self, dice: random.Random, size: int) -> Stretch:
        return Stretch(dice.randrange(self.SPARE), size)

    def of(self, stretch: Stretch) -> memoryview:
        return self._bytes[stretch.offset : stretch.offset + stretch.size]


@dataclass(slots=True)
class Version:
    id: str
    stretch: Stretch | None
    """The content, or None for a delete marker."""


@dataclass(slots=True)
class Memory:
    """The objects and versions that the server is expected to have."""

    plain: dict[str, tuple[Stretch, ...]] = field(default_factory=dict)
    versions: dict[str, list[Version]] = field(default_factory=dict)
    """The versions of each key, oldest first."""


class User:
    """A simulated user. `act()` performs one random operation and returns its name."""

    def __init__(self, number: int, client: S3Client, material: Material, seed: int) -> None:
        self.written_bytes = 0
        self.bucket_changes = 0
        """The number of buckets created and deleted. Each adds entries to the audit log."""
        self._number = number
        self._client = client
        self._material = material
        self._dice = random.Random(seed * 1000 + number)
        self._memory = Memory()
        self._prefix = f"user-{number}/"
        self._actions: tuple[tuple[Callable[[], None], str, float], ...] = (
            (self._put, "put", 34),
            (self._get, "get", 20),
            (self._get_range, "get range", 4),
            (self._head, "head", 4),
            (self._delete, "delete", 12),
            (self._delete_many, "delete many", 1.5),
            (self._copy, "copy", 5),
            (self._tag, "tag", 2),
            (self._list, "list", 4),
            (self._put_version, "put version", 6),
            (self._mark_deleted, "mark deleted", 1.5),
            (self._delete_version, "delete version", 3),
            (self._list_versions, "list versions", 1),
            (self._multipart, "multipart", 0.5),
            (self._aborted_multipart, "aborted multipart", 0.8),
            (self._broken_off, "broken off", 0.5),
            (self._brief_bucket, "brief bucket", 0.3),
        )

    def act(self) -> str:
        [(action, name, _)] = self._dice.choices(self._actions, [weight for _, _, weight in self._actions])
        action()
        return name

    def read_everything(self) -> int:
        """Verify the content of every object and version, and return their count."""
        for key in self._memory.plain:
            self._compare(key)
        count = len(self._memory.plain)
        for key, versions in self._memory.versions.items():
            for version in versions:
                if version.stretch is not None:
                    self._compare_version(key, version)
            count += len(versions)
        return count

    def remove_everything(self) -> None:
        for key in list(self._memory.plain):
            self._expect(self._client.call("DELETE", f"/{PLAIN}/{key}"), 204, key)
            del self._memory.plain[key]
        for key, versions in self._memory.versions.items():
            while versions:
                self._expect(
                    self._client.call("DELETE", f"/{VERSIONED}/{key}", {"versionId": versions[-1].id}), 204, key
                )
                versions.pop()
        self._list()
        self._list_versions()

    # -- a bucket without versioning

    def _put(self) -> None:
        key, size = self._any_key()
        stretch = self._material.cut(self._dice, size)
        self._expect(self._client.call("PUT", f"/{PLAIN}/{key}", body=self._material.of(stretch)), 200, key)
        self._memory.plain[key] = (stretch,)
        self.written_bytes += size

    def _get(self) -> None:
        self._compare(self._known_key() or self._any_key()[0])

    def _get_range(self) -> None:
        key = self._known_key()
        wanted = b"".join(self._content(key)) if key else b""
        if key is None or not wanted:
            return
        first = self._dice.randrange(len(wanted))
        last = min(len(wanted) - 1, first + self._dice.randrange(2 * MIB))
        answer = self._client.call("GET", f"/{PLAIN}/{key}", headers={"Range": f"bytes={first}-{last}"})
        self._expect(answer, 206, key)
        if answer.body != wanted[first : last + 1]:
            raise WrongAnswer(f"bytes {first} to {last} of {key} are not those that were written")

    def _head(self) -> None:
        key = self._any_key()[0]
        answer = self._client.call("HEAD", f"/{PLAIN}/{key}")
        stretches = self._memory.plain.get(key)
        self._expect(answer, 404 if stretches is None else 200, key)
        if stretches is not None and int(answer.headers["content-length"]) != sum(one.size for one in stretches):
            raise WrongAnswer(f"HEAD of {key} says {answer.headers['content-length']} bytes")

    def _delete(self) -> None:
        key = self._any_key()[0]
        self._expect(self._client.call("DELETE", f"/{PLAIN}/{key}"), 204, key)
        self._memory.plain.pop(key, None)

    def _delete_many(self) -> None:
        keys = {self._any_key()[0] for _ in range(10)}
        objects = "".join(f"<Object><Key>{key}</Key></Object>" for key in sorted(keys))
        body = f"<Delete {XML}>{objects}<Quiet>true</Quiet></Delete>".encode()
        answer = self._client.call("POST", f"/{PLAIN}", {"delete": ""}, headers=_crc32(body), body=body)
        self._expect(answer, 200, PLAIN)
        if b"<Error>" in answer.body:
            raise WrongAnswer(f"DeleteObjects: {_excerpt(answer)}")
        for key in keys:
            self._memory.plain.pop(key, None)

    def _copy(self) -> None:
        source = self._known_key()
        if source is None:
            return
        # Copy within the size class, so that the total size stays stable.
        kind = source.rpartition("-")[0]
        count = next((each.keys for each in CLASSES if kind == f"{self._prefix}{each.name}"), MULTIPART_KEYS)
        target = f"{kind}-{self._dice.randrange(count)}"
        if target == source:
            return
        headers = {"x-amz-copy-source": f"/{PLAIN}/{source}"}
        self._expect(self._client.call("PUT", f"/{PLAIN}/{target}", headers=headers), 200, target)
        self._memory.plain[target] = self._memory.plain[source]

    def _tag(self) -> None:
        key = self._known_key()
        if key is None:
            return
        tag = f"<Tag><Key>turn</Key><Value>{self._dice.randrange(1000)}</Value></Tag>"
        body = f"<Tagging {XML}><TagSet>{tag}</TagSet></Tagging>".encode()
        answer = self._client.call("PUT", f"/{PLAIN}/{key}", {"tagging": ""}, headers=_crc32(body), body=body)
        self._expect(answer, 200, key)

    def _list(self) -> None:
        found: list[str] = []
        query = {"list-type": "2", "prefix": self._prefix, "max-keys": "50"}
        while True:
            answer = self._client.call("GET", f"/{PLAIN}", query)
            self._expect(answer, 200, PLAIN)
            text = answer.body.decode()
            found += re.findall(r"<Key>([^<]+)</Key>", text)
            token = re.search(r"<NextContinuationToken>([^<]+)<", text)
            if token is None:
                break
            query["continuation-token"] = token[1]
        if found != sorted(self._memory.plain):
            differ = sorted(set(found) ^ set(self._memory.plain))
            raise WrongAnswer(f"the listing of {self._prefix} differs in {differ[:5]}")

    # -- a bucket with versioning

    def _put_version(self) -> None:
        key = f"{self._prefix}versioned-{self._dice.randrange(VERSIONED_KEYS)}"
        size = self._dice.choice([self._dice.randrange(64 * KIB), self._dice.randrange(64 * KIB, 512 * KIB)])
        stretch = self._material.cut(self._dice, size)
        answer = self._client.call("PUT", f"/{VERSIONED}/{key}", body=self._material.of(stretch))
        self._remember(key, answer, 200, stretch)
        self.written_bytes += size

    def _mark_deleted(self) -> None:
        key = f"{self._prefix}versioned-{self._dice.randrange(VERSIONED_KEYS)}"
        self._remember(key, self._client.call("DELETE", f"/{VERSIONED}/{key}"), 204, None)

    def _remember(self, key: str, answer: SoakResponse, status: int, stretch: Stretch | None) -> None:
        self._expect(answer, status, key)
        versions = self._memory.versions.setdefault(key, [])
        versions.append(Version(answer.headers["x-amz-version-id"], stretch))
        while len(versions) > MAX_VERSIONS:
            self._remove_version(key, versions[0])

    def _delete_version(self) -> None:
        key = self._dice.choice(list(self._memory.versions) or [""])
        versions = self._memory.versions.get(key)
        if versions:
            self._remove_version(key, self._dice.choice(versions))

    def _remove_version(self, key: str, version: Version) -> None:
        answer = self._client.call("DELETE", f"/{VERSIONED}/{key}", {"versionId": version.id})
        self._expect(answer, 204, key)
        self._memory.versions[key].remove(version)

    def _list_versions(self) -> None:
        answer = self._client.call("GET", f"/{VERSIONED}", {"versions": "", "prefix": self._prefix})
        self._expect(answer, 200, VERSIONED)
        found = set(re.findall(r"<VersionId>([^<]+)</VersionId>", answer.body.decode()))
        wanted = {version.id for versions in self._memory.versions.values() for version in versions}
        if found != wanted:
            raise WrongAnswer(f"{len(found ^ wanted)} versions of {self._prefix} are listed wrongly")

    # -- uploads

    def _multipart(self) -> None:
        key = f"{self._prefix}multipart-{self._dice.randrange(MULTIPART_KEYS)}"
        upload_id = self._begin_upload(key)
        stretches = tuple(
            self._material.cut(self._dice, size) for size in (PART_BYTES, self._dice.randrange(1, 2 * MIB))
        )
        parts = ""
        for number, stretch in enumerate(stretches, 1):
            answer = self._upload_part(key, upload_id, number, stretch)
            parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{answer.headers['etag']}</ETag></Part>"
        body = f"<CompleteMultipartUpload {XML}>{parts}</CompleteMultipartUpload>".encode()
        for _ in range(self._dice.choice([1, 2])):  # Sometimes retry, as a client does after a lost response.
            answer = self._client.call("POST", f"/{PLAIN}/{key}", {"uploadId": upload_id}, body=body)
            self._expect(answer, 200, key)
            if b"<Error>" in answer.body:
                raise WrongAnswer(f"completing {key}: {_excerpt(answer)}")
        self._memory.plain[key] = stretches

    def _aborted_multipart(self) -> None:
        key = f"{self._prefix}aborted"
        upload_id = self._begin_upload(key)
        for number in (1, 1, 2):  # The second upload of part 1 replaces the first.
            self._upload_part(key, upload_id, number, self._material.cut(self._dice, self._dice.randrange(MIB)))
        self._expect(self._client.call("DELETE", f"/{PLAIN}/{key}", {"uploadId": upload_id}), 204, key)

    def _begin_upload(self, key: str) -> str:
        answer = self._client.call("POST", f"/{PLAIN}/{key}", {"uploads": ""})
        self._expect(answer, 200, key)
        match = re.search(r"<UploadId>([^<]+)</UploadId>", answer.body.decode())
        if match is None:
            raise WrongAnswer(f"an upload without an id: {_excerpt(answer)}")
        return match[1]

    def _upload_part(self, key: str, upload_id: str, number: int, stretch: Stretch) -> SoakResponse:
        query = {"uploadId": upload_id, "partNumber": str(number)}
        answer = self._client.call("PUT", f"/{PLAIN}/{key}", query, body=self._material.of(stretch))
        self._expect(answer, 200, key)
        self.written_bytes += stretch.size
        return answer

    def _broken_off(self) -> None:
        key, _ = self._any_key()
        stretch = self._material.cut(self._dice, self._dice.randrange(128 * KIB, 2 * MIB))
        with contextlib.suppress(OSError):  # The server may close the connection first.
            self._client.break_off("PUT", f"/{PLAIN}/{key}", self._material.of(stretch))

    # -- buckets

    def _brief_bucket(self) -> None:
        """Create a bucket under a reused name, check that deleting it fails until it is empty, and delete it."""
        bucket = f"soak-brief-{self._number}"
        self._expect(self._client.call("PUT", f"/{bucket}"), 200, bucket)
        self._expect(self._client.call("PUT", f"/{bucket}/only", body=b"one"), 200, bucket)
        self._expect(self._client.call("DELETE", f"/{bucket}"), 409, bucket)
        self._expect(self._client.call("DELETE", f"/{bucket}/only"), 204, bucket)
        self._expect(self._client.call("DELETE", f"/{bucket}"), 204, bucket)
        self.bucket_changes += 1

    # -- keys and answers

    def _any_key(self) -> tuple[str, int]:
        """Return a random key of this user, which may not exist, and a size from its class."""
        [chosen] = self._dice.choices(CLASSES, [each.share for each in CLASSES])
        # Sizes are log-uniform within a class.
        least, most = max(1, chosen.smallest), max(1, chosen.largest)
        size = min(chosen.largest, round(least * (most / least) ** self._dice.random()))
        return f"{self._prefix}{chosen.name}-{self._dice.randrange(chosen.keys)}", size

    def _known_key(self) -> str | None:
        for _ in range(5):
            key = self._any_key()[0]
            if key in self._memory.plain:
                return key
        return self._dice.choice(list(self._memory.plain)) if self._memory.plain else None

    def _content(self, key: str) -> list[Bytes]:
        return [self._material.of(stretch) for stretch in self._memory.plain[key]]

    def _compare(self, key: str) -> None:
        answer = self._client.call("GET", f"/{PLAIN}/{key}")
        known = key in self._memory.plain
        self._expect(answer, 200 if known else 404, key)
        if known and answer.body != b"".join(self._content(key)):
            raise WrongAnswer(f"{key} has {len(answer.body)} bytes that are not those that were written")

    def _compare_version(self, key: str, version: Version) -> None:
        assert version.stretch is not None
        answer = self._client.call("GET", f"/{VERSIONED}/{key}", {"versionId": version.id})
        self._expect(answer, 200, key)
        if answer.body != self._material.of(version.stretch):
            raise WrongAnswer(f"version {version.id} of {key} is not what was written")

    def _expect(self, answer: SoakResponse, status: int, what: str) -> None:
        if answer.status != status:
            raise WrongAnswer(f"{what}: {answer.status} where {status} was expected: {_excerpt(answer)}")


def _excerpt(answer: SoakResponse) -> str:
    return answer.body[:300].decode(errors="replace")


def _crc32(body: bytes) -> dict[str, str]:
    """Return a checksum header for operations that require one."""
    return {"x-amz-checksum-crc32": base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()}
