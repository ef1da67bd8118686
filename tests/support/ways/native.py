"""The access paths to an object through the native API."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import grpc
from google.protobuf.message_factory import GetMessageClass

from dataplane.access.exemptions import ExemptWork
from tests.support.native_requests import METHODS
from tests.support.ways.s3 import read_through_link
from tests.support.ways.scene import Identity
from tests.support.ways.way import (
    CHANGESET,
    NAME,
    SCHEMA,
    SECRET,
    Effect,
    Step,
    Way,
    WriteTarget,
    a_group,
    an_object,
    an_open_object,
    an_upload,
    nothing,
    owner_sees,
)

Fields = Callable[[WriteTarget], dict[str, Any]]
_ENDLESS: Final = ("WatchService.Watch", "PersonalDbService.WatchPersonalDb")


def call(place: WriteTarget, name: str, fields: dict[str, Any], caller: Identity | None = None) -> list[Any]:
    """Return the replies of a call, up to a refusal. A watch is ended after its first reply."""
    method: Any = METHODS[name]
    app = (caller or place.scene.actor).app
    kind = "_".join("stream" if many else "unary" for many in (method.client_streaming, method.server_streaming))
    stub = getattr(place.scene.channel, kind)(
        f"/{method.containing_service.full_name}/{method.name}",
        lambda message: message.SerializeToString(),
        GetMessageClass(method.output_type).FromString,
    )
    request = GetMessageClass(method.input_type)(**fields)
    metadata = (("authorization", f"Bearer {app.access_key}:{app.secret_key}"),)
    replies: list[Any] = []
    try:
        result = stub(iter([request]) if method.client_streaming else request, metadata=metadata, timeout=60)
        for reply in result if method.server_streaming else [result]:
            replies.append(reply)
            if name in _ENDLESS:
                result.cancel()
                break
    except grpc.RpcError as error:
        assert error.code() not in (grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN), error
    return replies


def _way(method: str, effect: Effect, fields: Fields, furnish: Step = nothing, *, name: str = "", **more: Any) -> Way:
    def attempt(place: WriteTarget) -> bytes:
        return b"".join(reply.SerializeToString() for reply in call(place, method, fields(place)))

    return Way(f"native {name or method.partition('.')[2]}", effect, (method,), attempt, furnish, **more)


def _at(field: str = "key", **more: Any) -> Fields:
    return lambda place: {"bucket": place.bucket, field: place.key, **more}


def _below(**more: Any) -> Fields:
    return lambda place: {"bucket": place.bucket, "prefix": place.folder, **more}


def _link(method: str, fields: Fields, furnish: Step = an_object) -> Way:
    name = f"link by {method.partition('.')[2]}"
    more = {"result": read_through_link, "logged_as": "open/{slug}/", "stores": True}
    return _way(method, Effect.READ, fields, furnish, name=name, **more)


def _link_header(place: WriteTarget) -> dict[str, Any]:
    return {"bucket": place.bucket, "key": place.open_key, "metadata": {"anvil-link": place.key}}


def _copy(place: WriteTarget, source: str, key: str, **more: Any) -> dict[str, Any]:
    return {"source_bucket": place.bucket, "source_key": source, "bucket": place.bucket, "key": key, **more}


def _target_and_empty_source(place: WriteTarget) -> None:
    an_object(place)
    place.as_owner("PUT", key=f"{place.open_key}-empty")


def _copy_as_link(place: WriteTarget) -> dict[str, Any]:
    return _copy(place, f"{place.open_key}-empty", place.open_key, replacement={"metadata": {"anvil-link": place.key}})


def _upload_in_parts(place: WriteTarget, header: dict[str, Any], data: bytes) -> None:
    for begun in call(place, "UploadService.CreateUpload", header):
        named = {"bucket": place.bucket, "key": header["key"], "upload_id": begun.upload_id}
        for part in call(
            place, "UploadService.UploadPart", {"header": named | {"number": 1}, "data": data, "last": True}
        ):
            call(place, "UploadService.CompleteUpload", named | {"parts": [{"number": 1, "etag": part.etag}]})


def _upload(place: WriteTarget) -> dict[str, Any]:
    return {"bucket": place.bucket, "key": place.key, "upload_id": place.notes["upload"]}


def _a_stream(place: WriteTarget) -> None:
    fields = {"bucket": place.bucket, "stream": place.key, "data": SECRET.encode()}
    call(place, "StreamService.AppendRecord", fields, place.scene.owner)


def _version(place: WriteTarget) -> dict[str, Any]:
    return {"key": place.key, "version_id": place.notes["version"]}


_OF_UPLOAD: Final[dict[str, Any]] = {"furnish": an_upload, "state": owner_sees("uploadId={upload}")}
_OF_GROUP: Final[dict[str, Any]] = {"state": owner_sees("personaldb"), "work": ExemptWork.PERSONALDB_ENTRIES}

NATIVE_WAYS: Final = (
    _way(
        "ObjectService.PutObject", Effect.CREATE, lambda place: {"header": _at()(place), "data": b"new", "last": True}
    ),
    _way(
        "ObjectService.CopyObject", Effect.CREATE, lambda place: _copy(place, place.open_key, place.key), an_open_object
    ),
    _way(
        "ObjectService.CopyObject",
        Effect.READ,
        lambda place: _copy(place, place.key, place.open_key),
        an_object,
        name="CopyObject from it",
        result=read_through_link,
        stores=True,
    ),
    _way("ObjectService.GetObject", Effect.READ, _at(), an_object),
    _way("ObjectService.HeadObject", Effect.READ, _at(), an_object),
    _way(
        "ObjectService.GetObjects", Effect.READ, lambda place: {"bucket": place.bucket, "keys": [place.key]}, an_object
    ),
    _way("ObjectService.ListObjects", Effect.READ, _below(), an_object, shows=NAME),
    _way(
        "ObjectService.DeleteObject",
        Effect.DELETE,
        lambda place: {"bucket": place.bucket, **_version(place)},
        an_object,
    ),
    _way(
        "ObjectService.DeleteObjects",
        Effect.DELETE,
        lambda place: {"bucket": place.bucket, "objects": [_version(place)]},
        an_object,
    ),
    _way("LinkService.CreateLink", Effect.CREATE, lambda place: _at(target_key=place.open_key)(place), an_open_object),
    _link(
        "LinkService.CreateLink", lambda place: {"bucket": place.bucket, "key": place.open_key, "target_key": place.key}
    ),
    _link("ObjectService.PutObject", lambda place: {"header": _link_header(place), "last": True}),
    _link("ObjectService.CopyObject", _copy_as_link, _target_and_empty_source),
    Way(
        "native link by upload in parts",
        Effect.READ,
        (),
        lambda place: _upload_in_parts(place, _link_header(place), b""),
        an_object,
        result=read_through_link,
        logged_as="open/{slug}/",
        stores=True,
    ),
    Way(
        "native upload in parts",
        Effect.CREATE,
        ("UploadService.CreateUpload",),
        lambda place: _upload_in_parts(place, _at()(place), b"new"),
    ),
    _way(
        "UploadService.UploadPart",
        Effect.CREATE,
        lambda place: {"header": _upload(place) | {"number": 2}, "data": b"more", "last": True},
        **_OF_UPLOAD,
    ),
    _way(
        "UploadService.CompleteUpload",
        Effect.CREATE,
        lambda place: _upload(place) | {"parts": [{"number": 1, "etag": place.notes["etag"]}]},
        an_upload,
        work=ExemptWork.EARLIER_UPLOAD,
    ),
    _way("UploadService.AbortUpload", Effect.DELETE, _upload, **_OF_UPLOAD),
    _way("StreamService.AppendRecord", Effect.CREATE, _at("stream", data=b"new")),
    _way("StreamService.ReadRecords", Effect.READ, _at("stream"), _a_stream),
    _way("StreamService.SealStream", Effect.CREATE, _at("stream"), _a_stream),
    _way("SearchService.Search", Effect.READ, _below(), an_object, shows=NAME),
    _way("WatchService.Watch", Effect.READ, _below(initial=True), an_object, shows=NAME),
    _way("PersonalDbService.GetPersonalDb", Effect.READ, _at("name"), a_group, shows="{head}"),
    _way("PersonalDbService.ReadEntries", Effect.READ, _at("name"), a_group),
    _way("PersonalDbService.WatchPersonalDb", Effect.READ, _at("name"), a_group, shows="{head}"),
    _way("PersonalDbService.CreatePersonalDb", Effect.CREATE, _at("name", schema=SCHEMA), **_OF_GROUP),
    _way(
        "PersonalDbService.SubmitEntry",
        Effect.CREATE,
        lambda place: _at("name", index=2, previous=place.notes["head"], payload=CHANGESET)(place),
        a_group,
        **_OF_GROUP,
    ),
    _way("PersonalDbService.DeletePersonalDb", Effect.DELETE, _at("name"), a_group, **_OF_GROUP),
)
