"""The steps of clients. Each one sends requests, checks the responses and records its change in the model."""

from __future__ import annotations

import hashlib
import http.client
import json
import random
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from urllib.parse import quote

from tests.model.observation import TABLE_FILES, key_headers, md5_of
from tests.model.reference import (
    LAKE,
    LOCKED,
    NULL,
    PLAIN,
    REPLICATED,
    TABLE,
    VERSIONED_BUCKETS,
    Model,
    Name,
    Piece,
    State,
    Upload,
    Version,
    Versions,
    Violation,
    current,
    require,
)
from tests.support import iceberg
from tests.support.s3_node import App, Reply

TIER = "COLD"
MIB = 1 << 20
NO_SPACE = 507
KEYS = ("a", "dir/b.log", "dir/ü +%&.txt", "dir/sub/", "tmp/1", "tmp/2.log")
MARKER = Version(is_marker=True)
_OBJECT_BUCKETS = (PLAIN, PLAIN, *VERSIONED_BUCKETS)
_THRESHOLDS = (1, 1024, 64 << 10, 64 << 10, MIB, MIB, 2 * MIB)
"""The sizes at which objects are packed, get shards of their own, and get another segment."""
_TABLE_FILE_BYTES = (3000, 100_000, MIB + 1, MIB + 1)
_MAX_VERSIONS = 3
_MAX_SNAPSHOTS = 3
_MAX_UPLOADS = 3
_MIN_PART_BYTES = 5 * MIB


class NoAnswer(Exception):
    """A request failed during a fault, so its outcome is unknown."""


class Client:
    """Uses only the keys below its own number, so that clients can run at once. Client 0 also writes the table."""

    def __init__(
        self,
        model: Model,
        app: App,
        chance: random.Random,
        number: int = 0,
        *,
        may_fail: bool,
        may_lack_space: bool = False,
    ) -> None:
        self._model, self._app, self._chance, self._number, self._may_fail = model, app, chance, number, may_fail
        self._may_lack_space = may_lack_space

    def run(self, operation: Callable[[Client], None]) -> None:
        with suppress(NoAnswer):
            operation(self)

    def put(self) -> None:
        for name in self._pick():
            self._make_room(name)
            self.write(name, self.new_version(name))

    def conditional_put(self) -> None:
        for name in self._pick():
            self._make_room(name)
            old, version = current(self._model[name]), self.new_version(name)
            if old is not None:
                for condition in ({"if-none-match": "*"}, {"if-match": '"other"'}):
                    self._send("PUT", name, headers=condition, body=b"must not be stored", status=412)
            self.write(name, version, {"if-match": old.etag} if old else {"if-none-match": "*"})

    def multipart(self) -> None:
        """Upload two parts. The second may be a copy of an object."""
        for name in self._pick():
            self._make_room(name)
            first, version = Piece(self._chance.getrandbits(48), _MIN_PART_BYTES, True), self.new_version(name)
            sources = self._pick_versions(lambda each: _is_readable(each) and 0 < each.size < _MIN_PART_BYTES)
            second = {}, version.body
            for source_name, source in sources if self._chance.random() < 0.5 else ():
                second, version = (_source_headers(source_name, source), b""), version.holding(*source.pieces)
            self._complete(self._upload(name, version.holding(first, *version.pieces), ({}, first.generate()), second))

    def begin_upload(self) -> None:
        """Leave an upload open, so that its part has to survive the following steps."""
        for name in self._pick() if len(self._open_uploads()) < _MAX_UPLOADS else ():
            version = self.new_version(name)
            upload = self._upload(name, version, ({}, version.body))
            self._model.uploads[upload.id] = upload

    def finish_upload(self) -> None:
        for upload in self._open_uploads()[:1]:
            self._make_room(upload.name)
            self._complete(self._model.uploads.pop(upload.id))

    def copy(self) -> None:
        for name in self._pick():
            self._make_room(name)
            for source_name, source in self._pick_versions(_is_readable):
                version = self.new_version(name).holding(*source.pieces)
                directives = {"x-amz-metadata-directive": "REPLACE", "x-amz-tagging-directive": "REPLACE"}
                self._add(
                    name, version, "PUT", "", _headers(version) | directives | _source_headers(source_name, source)
                )

    def rename(self) -> None:
        for source in self._pick([PLAIN], lambda versions: versions and _is_readable(versions[0])):
            for name in self._pick([PLAIN], exclude=source):
                headers = {"x-amz-rename-source": quote(source.key), **key_headers(self._model[source][0])}
                self._change({name: self._model[source], source: ()}, "PUT", name, "renameObject", headers)

    def use_lost(self) -> None:
        """Content that cannot be read must not replace another object."""
        for source_name, source in self._pick_versions(lambda version: version.is_lost):
            for name in self._pick([PLAIN], lambda versions: versions and _is_readable(versions[0])):
                for target in (Version(), Version(has_customer_key=True)):
                    self._send("PUT", name, "", _source_headers(source_name, source) | key_headers(target), status=503)
                if source_name.bucket == PLAIN:
                    headers = {"x-amz-rename-source": quote(source_name.key), **key_headers(source)}
                    self._send("PUT", name, "renameObject", headers, status=503)

    def read(self) -> None:
        """Read a key's current version, and a range of any version."""
        for name in self._pick(where=lambda versions: not versions or not versions[0].is_lost):
            version = current(self._model[name])
            reply = self._send("GET", name, "", key_headers(version or MARKER), status=200 if version else 404)
            require(version is None or reply.body == version.body, f"{name} does not have the content of {version}.")
        for name, version in self._pick_versions(lambda each: _is_readable(each) and each.size):
            first, last = sorted(min(self._size(), version.size - 1) for _ in range(2))
            headers = {"range": f"bytes={first}-{last}", **key_headers(version)}
            reply = self._send("GET", name, f"versionId={version.id}", headers, status=206)
            require(reply.body == version.body[first : last + 1], f"The bytes {first}-{last} of {name} are wrong.")

    def delete(self) -> None:
        for name in self._pick(where=current):
            self._make_room(name)
            self.remove(name)

    def delete_version(self) -> None:
        for name, version in self._pick_versions(lambda _: True, VERSIONED_BUCKETS):
            self.erase(name, version)

    def tag(self) -> None:
        for name, version in self._pick_versions(lambda each: not each.is_marker):
            value = str(self._chance.getrandbits(24))
            body = f"<Tagging><TagSet><Tag><Key>tag</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
            self._update(name, replace(version, tag=value), "tagging", body)

    def hold(self) -> None:
        for name, version in self._pick_versions(lambda each: not each.is_marker, [LOCKED]):
            self._set_hold(name, version, is_on=not version.has_legal_hold)

    def commit_table(self) -> None:
        """Write a file and commit a snapshot for it. Expire the oldest snapshot, and delete its file."""
        if self._number or not self._model.is_certain(TABLE):
            return
        table = json.loads(self._send("GET", _CATALOG).body)
        commit, ids = iceberg.append(table), self._model[TABLE][0].note.split()
        snapshot = commit["updates"][0]["snapshot"]
        snapshot["timestamp-ms"] = max(snapshot["timestamp-ms"], table["metadata"]["last-updated-ms"] + 1)
        file = Name(LAKE, f"{TABLE_FILES}{snapshot['snapshot-id']}")
        snapshot["manifest-list"] = f"s3://{LAKE}/{file.key}"
        self.write(file, Version().holding(Piece(snapshot["snapshot-id"], self._chance.choice(_TABLE_FILE_BYTES))))
        expired, kept = ids[: 1 - _MAX_SNAPSHOTS], ids[1 - _MAX_SNAPSHOTS :]
        if expired:
            commit["updates"].append({"action": "remove-snapshots", "snapshot-ids": list(map(int, expired))})
        after = Version(note=" ".join([*kept, str(snapshot["snapshot-id"])]))
        self._change({TABLE: (after,)}, "POST", _CATALOG, body=json.dumps(commit).encode())
        for number in expired:
            self.remove(Name(LAKE, f"{TABLE_FILES}{number}"))

    def new_version(self, name: Name) -> Version:
        draw = self._chance.random
        return Version(
            note=str(self._chance.getrandbits(24)),
            tag="first" if draw() < 0.2 else "",
            storage_class=TIER if draw() < 0.3 else "STANDARD",
            has_customer_key=draw() < 0.15 and name.bucket != REPLICATED,
            has_legal_hold=draw() < 0.2 and name.bucket == LOCKED,
            has_retention=draw() < 0.4 and name.bucket == LOCKED,
        ).holding(self._piece())

    def write(self, name: Name, version: Version, conditions: Mapping[str, str] | None = None) -> None:
        body = version.body
        if not version.has_customer_key:
            version = replace(version, etag=f'"{hashlib.md5(body, usedforsecurity=False).hexdigest()}"')
        self._add(name, version, "PUT", "", {**_headers(version), **(conditions or {})}, body=body)

    def remove(self, name: Name) -> None:
        """Delete a key without naming a version."""
        if name.bucket in VERSIONED_BUCKETS:
            self._add(name, MARKER, "DELETE")
        else:
            self._change({name: ()}, "DELETE", name)

    def erase(self, name: Name, version: Version) -> None:
        """Delete a version for good. Each of its locks must refuse that until it is lifted."""
        query, bypass = f"versionId={version.id}", {"x-amz-bypass-governance-retention": "true"}
        if version.has_legal_hold:
            self._send("DELETE", name, query, bypass, status=403)
            self._set_hold(name, version, is_on=False)
        if version.has_retention:
            self._send("DELETE", name, query, status=403)
        remaining = tuple(each for each in self._model[name] if each.id != version.id)
        self._change({name: remaining}, "DELETE", name, query, bypass if version.has_retention else {})

    def _upload(self, name: Name, version: Version, *parts: tuple[dict[str, str], bytes]) -> Upload:
        """Create a multipart upload and send its parts, each given as headers and a body."""
        upload_id, etags = self._send("POST", name, "uploads", _headers(version)).xml.findtext("UploadId", ""), []
        for number, (headers, body) in enumerate(parts, 1):
            query = f"partNumber={number}&uploadId={upload_id}"
            etags.append(_etag(self._send("PUT", name, query, key_headers(version) | headers, body=body)))
        return Upload(upload_id, name, version, tuple(etags), time.time())

    def _complete(self, upload: Upload) -> None:
        parts = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
            for number, etag in enumerate(upload.etags, 1)
        )
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        self._add(upload.name, upload.version, "POST", f"uploadId={upload.id}", key_headers(upload.version), body=body)

    def _open_uploads(self) -> list[Upload]:
        """Return this client's uploads, oldest first."""
        names = self._names(_OBJECT_BUCKETS)
        return [upload for upload in self._model.uploads.copy().values() if upload.name in names]

    def _set_hold(self, name: Name, version: Version, *, is_on: bool) -> None:
        body = f"<LegalHold><Status>{'ON' if is_on else 'OFF'}</Status></LegalHold>"
        self._update(name, replace(version, has_legal_hold=is_on), "legal-hold", body)

    def _make_room(self, name: Name) -> None:
        """Limit the number of versions, because every check reads all of them."""
        for version in self._model[name][_MAX_VERSIONS - 1 :]:
            self.erase(name, version)

    def _size(self) -> int:
        if self._chance.random() < 0.6:
            return self._chance.choice(_THRESHOLDS) + self._chance.choice((-1, 0, 1))
        return int(2 ** self._chance.uniform(9, 21))

    def _piece(self) -> Piece:
        return Piece(self._chance.getrandbits(48), self._size(), self._chance.random() < 0.4)

    def _names(self, buckets: Sequence[str]) -> list[Name]:
        names = (Name(bucket, f"{self._number}/{key}") for bucket in buckets for key in KEYS)
        # MinIO, which holds the replicas, treats a key that ends in a slash as a folder.
        return [
            name for name in names if self._model.is_certain(name) and (name.bucket, name.key[-1]) != (REPLICATED, "/")
        ]

    def _pick(
        self,
        buckets: Sequence[str] = _OBJECT_BUCKETS,
        where: Callable[[Versions], object] = lambda _: True,
        exclude: Name | None = None,
    ) -> list[Name]:
        """Return one suitable key, or none if there is none."""
        names = [name for name in self._names(buckets) if name != exclude and where(self._model[name])]
        return self._chance.sample(names, min(1, len(names)))

    def _pick_versions(
        self, where: Callable[[Version], object], buckets: Sequence[str] = _OBJECT_BUCKETS
    ) -> list[tuple[Name, Version]]:
        found = [(name, version) for name in self._names(buckets) for version in self._model[name] if where(version)]
        return self._chance.sample(found, min(1, len(found)))

    def _add(
        self,
        name: Name,
        version: Version,
        method: str,
        query: str = "",
        headers: Mapping[str, str] | None = None,
        *,
        body: bytes = b"",
    ) -> None:
        older, began = self._model[name] if name.bucket in VERSIONED_BUCKETS else (), time.time()
        try:
            reply = self._send(method, name, query, headers, body=body)
        except NoAnswer:
            self._model.doubt({name: (version, *older)}, began)
            raise
        etag = "" if version.is_marker else _etag(reply)
        require(version.etag in ("", etag), f"{name} got the ETag {etag} instead of {version.etag}.")
        version = replace(version, id=reply.headers.get("x-amz-version-id", NULL if not older else ""), etag=etag)
        if name.bucket in VERSIONED_BUCKETS and version.id in ("", NULL):
            # A slow copy sends its headers early, without the version ID. The next check learns it.
            self._model.doubt({name: (replace(version, id=""), *older)}, began)
            raise NoAnswer
        self._model.commit({name: (version, *older)}, began)

    def _update(self, name: Name, version: Version, subresource: str, body: str) -> None:
        versions = tuple(version if each.id == version.id else each for each in self._model[name])
        headers = {"content-md5": md5_of(body.encode())}
        self._change(
            {name: versions}, "PUT", name, f"{subresource}&versionId={version.id}", headers, body=body.encode()
        )

    def _change(
        self,
        changes: State,
        method: str,
        name: Name,
        query: str = "",
        headers: Mapping[str, str] | None = None,
        *,
        body: bytes = b"",
    ) -> None:
        began = time.time()
        try:
            self._send(method, name, query, headers, body=body)
        except NoAnswer:
            self._model.doubt(changes, began)
            raise
        self._model.commit(changes, began)

    def _send(
        self,
        method: str,
        name: Name,
        query: str = "",
        headers: Mapping[str, str] | None = None,
        *,
        body: bytes = b"",
        status: int = 0,
    ) -> Reply:
        """Return the response, which must have `status`, or else 200 or 204. Raise NoAnswer if a fault prevents it."""
        request = f"{method} /{name.bucket}/{name.key}?{query}"
        try:
            reply = self._app.raw(method, f"/{name.bucket}/{name.key}", query, headers=headers, body=body)
        except (OSError, http.client.HTTPException) as error:
            raise NoAnswer if self._may_fail else Violation(f"{request} failed: {error!r}") from error
        # A slow copy or completion reports its error in the body of a 200 response.
        found = 503 if method != "GET" and reply.status == 200 and b"<Error>" in reply.body else reply.status
        if found in ((status,) if status else (200, 204)):
            return reply
        is_refused = self._may_lack_space and method in ("PUT", "POST") and found == NO_SPACE
        is_excused = is_refused or (self._may_fail and found >= 500)
        require(is_excused, f"{request} got {found}, not {status or 200}: {reply.body[:300]!r}")
        raise NoAnswer


_CATALOG = Name("_iceberg", f"v1/{LAKE}/{iceberg.ORDERS}")

OPERATIONS: Mapping[Callable[[Client], None], int] = {
    Client.put: 12,
    Client.conditional_put: 2,
    Client.multipart: 1,
    Client.begin_upload: 3,
    Client.finish_upload: 2,
    Client.copy: 4,
    Client.rename: 2,
    Client.use_lost: 1,
    Client.read: 4,
    Client.delete: 3,
    Client.delete_version: 2,
    Client.tag: 1,
    Client.hold: 1,
    Client.commit_table: 4,
}
"""The weight of each operation."""


def draw_operation(chance: random.Random) -> Callable[[Client], None]:
    return chance.choices(list(OPERATIONS), list(OPERATIONS.values()))[0]


def _is_readable(version: Version) -> bool:
    return not (version.is_marker or version.is_lost)


def _etag(reply: Reply) -> str:
    return reply.headers.get("etag") or reply.xml.findtext("ETag", "")


def _source_headers(name: Name, version: Version) -> dict[str, str]:
    source = f"{name.bucket}/{quote(name.key)}?versionId={version.id}"
    return {"x-amz-copy-source": source, **key_headers(version, "x-amz-copy-source-")}


def _headers(version: Version) -> dict[str, str]:
    headers = {
        "x-amz-meta-note": version.note,
        "x-amz-storage-class": version.storage_class,
        "x-amz-tagging": version.tag and f"tag={version.tag}",
        "x-amz-object-lock-legal-hold": "ON" if version.has_legal_hold else "",
        "x-amz-object-lock-mode": "GOVERNANCE" if version.has_retention else "",
        "x-amz-object-lock-retain-until-date": "2100-01-01T00:00:00Z" if version.has_retention else "",
    }
    return {name: value for name, value in headers.items() if value} | key_headers(version)
