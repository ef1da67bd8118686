"""The cases for gRPC: the native API, and SpiceDB's API for relationships. No peer has either."""

from __future__ import annotations

import importlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import cycle, repeat
from typing import Any, Final

import grpc
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message_factory import GetMessageClass

from benchmarks.sweep.cases.extensions import WORD, indexed_bucket, new_group
from benchmarks.sweep.client import WrongAnswer
from benchmarks.sweep.grpc_calls import GrpcCall, open_channel
from benchmarks.sweep.scene import BATCH, LISTED_KEYS, SIZES, Case, Requests, Scene, content
from tests.support.node_process import ROOT
from tests.support.relation_requests import RELATION_METHODS, relation_request_of
from tests.support.ways.way import CHANGESET, SCHEMA

_METHODS: Final[dict[str, MethodDescriptor]] = {
    method.name: method
    for file in sorted((ROOT / "dataplane/native/v1").glob("*.proto"))
    for service in importlib.import_module(f"dataplane.native.v1.{file.stem}_pb2").DESCRIPTOR.services_by_name.values()
    for method in service.methods
} | {f"relations.{name}": method for name, method in RELATION_METHODS.items()}
_MESSAGE_BYTES: Final = 1 << 20


def operations() -> list[str]:
    """Return the methods that a node serves. Call this after Django's setup."""
    from dataplane.native.services import _RELATION_METHODS

    served = {f"relations.{name}" for names in _RELATION_METHODS.values() for name in names.split()}
    return [name for name in _METHODS if name in served or not name.startswith("relations.")]


def _token(scene: Scene) -> str:
    with open_channel(grpc, scene.server) as channel:
        return str(_token_call(scene).run(channel).access_token)


def _token_call(scene: Scene) -> GrpcCall:
    signer, method = scene.server.target.signer, _METHODS["GetAccessToken"]
    message = _encode(method, client_id=signer.access_key, client_secret=signer.secret_key)
    return GrpcCall(scene.server, method, [message], "", "access_token")


def _encode(method: MethodDescriptor, /, **fields: Any) -> bytes:
    return GetMessageClass(method.input_type)(**fields).SerializeToString()


def _request(scene: Scene, name: str, shows: str = "", /, **fields: Any) -> GrpcCall:
    """Return a call, which is on the shared bucket unless it names another."""
    method = _METHODS[name]
    bucket = {"bucket": scene.bucket} if "bucket" in method.input_type.fields_by_name else {}
    return GrpcCall(scene.server, method, [_encode(method, **bucket | fields)], scene.shared(_token), shows)


def _run(scene: Scene, call: GrpcCall) -> Any:
    with open_channel(grpc, scene.server) as channel:
        return call.run(channel)


def _call(scene: Scene, name: str, /, **fields: Any) -> Any:
    return _run(scene, _request(scene, name, **fields))


def _same(name: str, shows: str, fields: Callable[[Scene], dict[str, Any]], scene: Scene, **more: Any) -> Requests:
    return repeat(replace(_request(scene, name, shows, **fields(scene)), **more))


def _each(name: str, shows: str, fields: Callable[[Scene], dict[str, Any]], scene: Scene) -> Requests:
    while True:
        yield _request(scene, name, shows, **fields(scene))


def _sending(scene: Scene, name: str, size: int, **header: Any) -> GrpcCall:
    """Return a call that streams a header and `size` bytes."""
    method, data = _METHODS[name], content(size)
    parts: list[dict[str, Any]] = [{"data": data[at : at + _MESSAGE_BYTES]} for at in range(0, size, _MESSAGE_BYTES)]
    parts[0]["header"], parts[-1]["last"] = {"bucket": scene.bucket, **header}, True
    messages = [_encode(method, **part) for part in parts]
    return GrpcCall(scene.server, method, messages, scene.shared(_token), f"size: {size}")


def _put(size: int, scene: Scene) -> Requests:
    return cycle(_sending(scene, "PutObject", size, key=scene.name()) for _ in range(BATCH))


def _has_data(expected: bytes, messages: list[Any]) -> None:
    if b"".join(message.data for message in messages) != expected:
        raise WrongAnswer(f"the answer differs from the {len(expected)} expected bytes")


def _new_upload(scene: Scene) -> dict[str, Any]:
    return {"key": (key := scene.name()), "upload_id": _call(scene, "CreateUpload", key=key).upload_id}


def _put_part(size: int, scene: Scene) -> Requests:
    upload = _new_upload(scene)
    return cycle(_sending(scene, "UploadPart", size, **upload, number=number + 1) for number in range(BATCH))


def _finished_upload(scene: Scene) -> dict[str, Any]:
    upload = _new_upload(scene)
    part = _run(scene, _sending(scene, "UploadPart", 1024, **upload, number=1))
    return upload | {"parts": [{"number": 1, "etag": part.etag}]}


def _new_bucket_name(scene: Scene) -> dict[str, Any]:
    scene.cleanup.callback(scene.call, "s3:DeleteBucket", Bucket=(name := scene.name()))
    return {"name": name}


def _copy(size: str, scene: Scene) -> dict[str, Any]:
    return {"source_bucket": scene.bucket, "source_key": size, "key": scene.name()}


def _new_keys(number: int, scene: Scene) -> dict[str, Any]:
    keys = [scene.name() for _ in range(number)]
    scene.put_all([f"{scene.bucket}/{key}" for key in keys])
    return {"objects": [{"key": key} for key in keys]}


def _deletes(number: int, scene: Scene) -> Requests:
    def verify(messages: list[Any]) -> None:
        if sum(result.HasField("deleted") for result in messages[0].results) != number:
            raise WrongAnswer(f"expected {number} deletions, got {messages[0]}")

    while True:
        yield replace(_request(scene, "DeleteObjects", **_new_keys(number, scene)), verify=verify)


def _new_lease(scene: Scene) -> dict[str, Any]:
    return {"name": scene.name(), "owner": "sweep", "ttl_seconds": 60}


def _held_lease(scene: Scene) -> dict[str, Any]:
    lease = _call(scene, "AcquireLease", **_new_lease(scene))
    return {"name": lease.name, "token": lease.token}


def _stream(records: int, scene: Scene) -> dict[str, Any]:
    name = scene.name()
    for _ in range(records):
        _call(scene, "AppendRecord", stream=name, data=content(1024))
    return {"stream": name}


def _group(scene: Scene) -> dict[str, Any]:
    return {"name": new_group(scene)[0]}


def _entry(scene: Scene) -> dict[str, Any]:
    name, head = new_group(scene)
    return {"name": name, "index": 2, "previous": head, "payload": CHANGESET}


def _indexed(scene: Scene) -> dict[str, Any]:
    return {"bucket": scene.shared(indexed_bucket)}


def _empty_bucket(scene: Scene) -> dict[str, Any]:
    return {"bucket": scene.empty_buckets(1)[0]}


def _new_index(scene: Scene) -> dict[str, Any]:
    _call(scene, "CreateIndex", **(where := _empty_bucket(scene)))
    return where


def _given(**fields: Any) -> Callable[[Scene], dict[str, Any]]:
    return lambda _scene: fields


def _repeated() -> Iterator[tuple[str, str, Callable[[Scene], dict[str, Any]]]]:
    """Yield the name, the expected text and the fields of the calls that can be repeated unchanged."""
    yield "GetBucket", "region", lambda scene: {"name": scene.bucket}
    yield "ListBuckets", "region", lambda scene: {"prefix": scene.bucket}
    yield "HeadObject", "size: 1024", _given(key="1KiB")
    yield "ListObjects 10 keys", "050/9", lambda scene: {"bucket": scene.listed_bucket, "prefix": "050/"}
    yield "ListLeases", "sweep", lambda scene: {"prefix": _held_lease(scene)["name"]}
    yield "GetPersonalDb", "hash", _group
    yield "ReadEntries", "CREATE TABLE", _group
    yield "Search", "90.txt", lambda scene: _indexed(scene) | {"text": WORD}
    yield "GetIndex", "ready: true", _indexed
    yield "ListIndexes", "ready: true", lambda scene: _indexed(scene) and {}


def _single_use() -> Iterator[tuple[str, str, Callable[[Scene], dict[str, Any]]]]:
    """Yield the same for the calls that need new fields each time."""
    yield "CreateBucket", "region", _new_bucket_name
    yield "DeleteBucket", "", lambda scene: {"name": scene.new_bucket()}
    yield "DeleteObject", "", lambda scene: {"key": scene.new_object()["Key"]}
    yield "CreateLink", "last_modified", lambda scene: {"key": scene.name(), "target_key": "1KiB"}
    yield "CreateUpload", "upload_id", lambda scene: {"key": scene.name()}
    yield "CompleteUpload", "size: 1024", _finished_upload
    yield "AbortUpload", "", _new_upload
    yield "AcquireLease", "token", _new_lease
    yield "RenewLease", "token", lambda scene: _held_lease(scene) | {"ttl_seconds": 60}
    yield "ReleaseLease", "", _held_lease
    yield "AppendRecord", "offset", lambda scene: _stream(1, scene) | {"data": content(1024)}
    yield "SealStream", "size: 1024", partial(_stream, 1)
    yield "CreatePersonalDb", "hash", lambda scene: {"name": scene.name(), "schema": SCHEMA}
    yield "SubmitEntry", "signature", _entry
    yield "DeletePersonalDb", "", _group
    yield "CreateIndex", "created_at", _empty_bucket
    yield "DeleteIndex", "", _new_index


def _relation_call(scene: Scene, name: str, shows: str = "", change: Callable[[Any], None] | None = None) -> GrpcCall:
    message = relation_request_of(method := _METHODS[f"relations.{name}"])
    if change:
        change(message)
    return GrpcCall(scene.server, method, [message.SerializeToString()], scene.shared(_token), shows)


def _relationships(scene: Scene) -> str:
    """Store the schema and one relationship, and return the token of the state between them."""
    before = _run(scene, _relation_call(scene, "WriteSchema")).written_at.token
    _run(scene, _relation_call(scene, "WriteRelationships"))
    return str(before)


def _relation_read(name: str, shows: str, scene: Scene) -> Requests:
    before = scene.shared(_relationships)
    if name != "Watch":
        return repeat(_relation_call(scene, name, shows))
    call = _relation_call(scene, name, shows, lambda message: setattr(message.optional_start_cursor, "token", before))
    return repeat(replace(call, endless=True))


def _relation_write(scene: Scene, *, deletes: bool) -> Requests:
    scene.shared(_relationships)
    for folder in scene.names():

        def name_folder(message: Any, folder: str = folder) -> None:
            if hasattr(message, "updates"):
                message.updates[0].relationship.resource.object_id = folder
                message.updates[0].relationship.subject.object.object_id = folder
            else:
                message.relationship_filter.optional_resource_id = folder

        write = _relation_call(scene, "WriteRelationships", "written_at", name_folder)
        if deletes:
            _run(scene, write)
        yield _relation_call(scene, "DeleteRelationships", "deleted_count: 1", name_folder) if deletes else write


def _small() -> Iterator[tuple[str, Callable[[Scene], Requests]]]:
    yield "GetAccessToken", lambda scene: repeat(_token_call(scene))
    for name, shows, fields in _repeated():
        yield name, partial(_same, name.partition(" ")[0], shows, fields)
    for name, shows, fields in _single_use():
        yield name, partial(_each, name, shows, fields)
    yield "Watch", partial(_same, "Watch", "1KiB", _given(prefix="1KiB", initial=True), endless=True)
    yield "WatchPersonalDb", partial(_same, "WatchPersonalDb", "hash", _group, endless=True)
    for name, shows in {
        **dict.fromkeys(("CheckPermission", "CheckBulkPermissions"), "PERMISSIONSHIP_HAS_PERMISSION"),
        **dict.fromkeys(("ExpandPermissionTree", "LookupSubjects", "ReadRelationships", "Watch"), '"ann"'),
        "LookupResources": '"secret"',
        "ReadSchema": "definition folder",
        "WriteSchema": "written_at",
    }.items():
        yield f"relations.{name}", partial(_relation_read, name, shows)
    yield "relations.WriteRelationships", partial(_relation_write, deletes=False)
    yield "relations.DeleteRelationships", partial(_relation_write, deletes=True)


def _get_several(number: int, scene: Scene) -> Requests:
    keys = [f"{each // 10:03}/{each % 10}" for each in range(number)]
    call = _request(scene, "GetObjects", bucket=scene.listed_bucket, keys=keys)
    return repeat(replace(call, verify=partial(_has_data, content(1024) * number)))


def _sized() -> Iterator[tuple[str, Callable[[Scene], Requests], bool]]:
    for label, size in SIZES.items():
        large = size > _MESSAGE_BYTES
        yield f"PutObject {label}", partial(_put, size), large
        yield f"UploadPart {label}", partial(_put_part, size), large
        get = partial(_same, "GetObject", "", _given(key=label))
        yield f"GetObject {label}", partial(get, verify=lambda found, size=size: _has_data(content(size), found)), large
        yield f"CopyObject {label}", partial(_each, "CopyObject", f"size: {size}", partial(_copy, label)), large
    for number in (2, 100):
        yield f"GetObjects {number} keys", partial(_get_several, number), number > 2
        yield f"DeleteObjects {number} keys", partial(_deletes, number), number > 2
        records = partial(_same, "ReadRecords", "", partial(_stream, number))
        yield f"ReadRecords {number}", partial(records, verify=partial(_has_data, content(1024) * number)), number > 2
    listing = partial(_same, "ListObjects", "099/9", lambda scene: {"bucket": scene.listed_bucket, "page_size": 1000})
    yield f"ListObjects {LISTED_KEYS} keys", listing, True


def cases() -> Iterator[Case]:
    for name, requests in _small():
        yield Case(f"grpc:{name}", requests, compared=False)
    for name, requests, slow in _sized():
        yield Case(f"grpc:{name}", requests, slow=slow, compared=False)
