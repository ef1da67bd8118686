"""The cases for objects, their attributes, listings and multipart uploads."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import count, cycle, repeat
from typing import Any, Final

import boto3
from botocore.config import Config

from benchmarks.sweep.client import WrongAnswer
from benchmarks.sweep.http_requests import HttpRequest
from benchmarks.sweep.scene import BATCH, LISTED_KEYS, SIZES, Case, Requests, Scene, content
from tests.support.requests.upload_form import CONTENT_TYPE, form_body

_TAGS: Final = {"TagSet": [{"Key": "state", "Value": "measured"}]}
_RANGE_BYTES: Final = 64 << 10


def _keys(size: str, scene: Scene) -> Iterator[str]:
    """Return new keys for small objects. Large ones replace each other, to bound the space."""
    return scene.names() if size == "1KiB" else cycle([scene.name() for _ in range(BATCH)])


def _get(size: str, scene: Scene) -> Requests:
    return repeat(scene.request("s3:GetObject", Bucket=scene.bucket, Key=size).expect(content=content(SIZES[size])))


def _get_range(scene: Scene) -> Requests:
    whole, requests = content(SIZES["16MiB"]), []
    for start in range(1000, len(whole) - _RANGE_BYTES, len(whole) // BATCH):
        wanted = f"bytes={start}-{start + _RANGE_BYTES - 1}"
        request = scene.request("s3:GetObject", Bucket=scene.bucket, Key="16MiB", Range=wanted)
        requests.append(request.expect(status=206, content=whole[start : start + _RANGE_BYTES]))
    return cycle(requests)


def _get_unchanged(scene: Scene) -> Requests:
    etag = scene.call("s3:HeadObject", Bucket=scene.bucket, Key="1KiB")["ETag"]
    return repeat(scene.request("s3:GetObject", Bucket=scene.bucket, Key="1KiB", IfNoneMatch=etag).expect(status=304))


def _signer(scene: Scene) -> Any:
    """Return a client that only signs URLs and forms."""
    signer = scene.server.target.signer
    keys = {"aws_access_key_id": signer.access_key, "aws_secret_access_key": signer.secret_key}
    config = Config(signature_version="s3v4", s3={"addressing_style": "path"})
    return boto3.client("s3", endpoint_url=scene.server.url, region_name=signer.region, config=config, **keys)


def _get_presigned(scene: Scene) -> Requests:
    url = scene.shared(_signer).generate_presigned_url("get_object", {"Bucket": scene.bucket, "Key": "1KiB"})
    request = HttpRequest.of(scene.server.target, "GET", url.removeprefix(scene.server.url), {})
    return repeat(request.expect(content=content(SIZES["1KiB"])))


def _read(operation: str, key: str, shows: str, status: int, scene: Scene, **parameters: Any) -> Requests:
    return repeat(scene.request(operation, Bucket=scene.bucket, Key=key, **parameters).expect(shows, status))


def _put(size: str, scene: Scene, **parameters: Any) -> Requests:
    for key in _keys(size, scene):
        request = scene.request("s3:PutObject", Bucket=scene.bucket, Key=key, Body=content(SIZES[size]), **parameters)
        yield request.expect("etag: ")


def _versioned_bucket(scene: Scene) -> str:
    return scene.new_bucket(ObjectLockEnabledForBucket=True)


def _put_version(scene: Scene) -> Requests:
    bucket = scene.shared(_versioned_bucket)
    requests = [
        scene.request("s3:PutObject", Bucket=bucket, Key=scene.name(), Body=content(1024)) for _ in range(BATCH)
    ]
    return cycle(request.expect("x-amz-version-id: ") for request in requests)


def _post(size: str, scene: Scene) -> Requests:
    for key in _keys(size, scene):
        form = scene.shared(_signer).generate_presigned_post(scene.bucket, key)
        body, headers = form_body(form["fields"], content(SIZES[size])), {"content-type": CONTENT_TYPE}
        yield HttpRequest.of(scene.server.target, "POST", f"/{scene.bucket}", headers, body).expect("etag: ", 204)


def _copy(size: str, scene: Scene) -> Requests:
    for key in _keys(size, scene):
        request = scene.request("s3:CopyObject", Bucket=scene.bucket, Key=key, CopySource=f"{scene.bucket}/{size}")
        yield request.expect("<ETag>")


def _rename(scene: Scene) -> Requests:
    for key in scene.names():
        source = scene.new_object()["Key"]
        yield scene.request("s3:RenameObject", Bucket=scene.bucket, Key=key, RenameSource=source)


def _delete(size: str, scene: Scene) -> Requests:
    for key in scene.names():
        scene.raw_call("PUT", f"{scene.bucket}/{key}", {}, content(SIZES[size]))
        yield scene.request("s3:DeleteObject", Bucket=scene.bucket, Key=key).expect(status=204)


def _counts(element: str, expected: int, body: bytes) -> None:
    if (found := body.count(f"<{element}>".encode())) != expected:
        raise WrongAnswer(f"expected {expected} elements {element}, got {found}: {body[:400]!r}")


def _delete_several(number: int, scene: Scene) -> Requests:
    while True:
        keys = [scene.name() for _ in range(number)]
        scene.put_all([f"{scene.bucket}/{key}" for key in keys])
        request = scene.request("s3:DeleteObjects", Bucket=scene.bucket, Delete={"Objects": [{"Key": k} for k in keys]})
        yield request.expect(verify=partial(_counts, "Deleted", number))


def _list(operation: str, element: str, number: int, scene: Scene, **parameters: Any) -> Requests:
    request = scene.request(operation, Bucket=scene.listed_bucket, **parameters)
    return repeat(request.expect(verify=partial(_counts, element, number)))


def _attribute(name: str, number: int) -> dict[str, Any]:
    """Return the parameters that set an object's attribute. Where they can, they differ from one number to the next."""
    until = datetime.now(UTC) + timedelta(days=1, seconds=number)
    values: dict[str, dict[str, Any]] = {
        "Tagging": {"Tagging": {"TagSet": [{"Key": "state", "Value": f"measured-{number}"}]}},
        "Acl": {"ACL": "private"},
        "LegalHold": {"LegalHold": {"Status": "OFF" if number % 2 else "ON"}},
        "Retention": {"Retention": {"Mode": "GOVERNANCE", "RetainUntilDate": until}},
    }
    return values[name]


def _object_with(name: str, scene: Scene) -> dict[str, str]:
    where = scene.new_object(scene.shared(_versioned_bucket) if name in {"LegalHold", "Retention"} else "")
    scene.call(f"s3:PutObject{name}", **where, **_attribute(name, 0))
    return where


def _get_attribute(name: str, shows: str, scene: Scene) -> Requests:
    return repeat(scene.request(f"s3:GetObject{name}", **_object_with(name, scene)).expect(shows))


def _put_attribute(name: str, scene: Scene) -> Requests:
    objects = [_object_with(name, scene) for _ in range(BATCH)]
    for number in count(1):
        for where in objects:
            yield scene.request(f"s3:PutObject{name}", **where, **_attribute(name, number))


def _delete_tags(scene: Scene) -> Requests:
    for where in cycle([scene.new_object() for _ in range(BATCH)]):
        scene.call("s3:PutObjectTagging", **where, Tagging=_TAGS)
        yield scene.request("s3:DeleteObjectTagging", **where).expect(status=204)


def _restore(scene: Scene) -> Requests:
    while True:
        where = scene.new_object(StorageClass="GLACIER")
        yield scene.request("s3:RestoreObject", **where, RestoreRequest={"Days": 1}).expect(status=202)


def _upload(scene: Scene, bucket: str = "") -> dict[str, str]:
    where = {"Bucket": bucket or scene.bucket, "Key": scene.name()}
    return where | {"UploadId": scene.call("s3:CreateMultipartUpload", **where)["UploadId"]}


def _parts(scene: Scene, upload: dict[str, str], sizes: list[int]) -> list[dict[str, Any]]:
    send = partial(scene.call, "s3:UploadPart", **upload)
    return [
        {"PartNumber": number, "ETag": send(PartNumber=number, Body=content(size))["ETag"]}
        for number, size in enumerate(sizes, 1)
    ]


def _create_upload(scene: Scene) -> Requests:
    for key in scene.names():
        yield scene.request("s3:CreateMultipartUpload", Bucket=scene.bucket, Key=key).expect("<UploadId>")


def _upload_part(operation: str, size: str, scene: Scene) -> Requests:
    upload = _upload(scene)
    scene.cleanup.callback(scene.call, "s3:AbortMultipartUpload", **upload)
    is_copy = operation.endswith("Copy")
    source = {"CopySource": f"{scene.bucket}/{size}"} if is_copy else {"Body": content(SIZES[size])}
    for number in cycle(range(1, BATCH + 1 if size == "16MiB" else 10_001)):
        yield scene.request(operation, **upload, PartNumber=number, **source).expect("<ETag>" if is_copy else "etag: ")


def _complete(sizes: list[int], scene: Scene) -> Requests:
    while True:
        upload = _upload(scene)
        parts = {"Parts": _parts(scene, upload, sizes)}
        scene.cleanup.callback(scene.call, "s3:DeleteObject", Bucket=upload["Bucket"], Key=upload["Key"])
        yield scene.request("s3:CompleteMultipartUpload", **upload, MultipartUpload=parts).expect(f"-{len(sizes)}")


def _abort(scene: Scene) -> Requests:
    while True:
        _parts(scene, upload := _upload(scene), [1024])
        yield scene.request("s3:AbortMultipartUpload", **upload).expect(status=204)


def _list_parts(number: int, scene: Scene) -> Requests:
    _parts(scene, upload := _upload(scene), [1024] * number)
    return repeat(scene.request("s3:ListParts", **upload).expect(verify=partial(_counts, "Part", number)))


def _list_uploads(number: int, scene: Scene) -> Requests:
    (bucket,) = scene.empty_buckets(1)
    for _ in range(number):
        scene.cleanup.callback(scene.call, "s3:AbortMultipartUpload", **_upload(scene, bucket))
    request = scene.request("s3:ListMultipartUploads", Bucket=bucket)
    return repeat(request.expect(verify=partial(_counts, "Upload", number)))


def _sized_cases() -> Iterator[Case]:
    for size in SIZES:
        for name, requests in (
            ("GetObject", _get),
            ("PutObject", _put),
            ("PostObject", _post),
            ("CopyObject", _copy),
            ("DeleteObject", _delete),
            ("UploadPart", partial(_upload_part, "s3:UploadPart")),
            ("UploadPartCopy", partial(_upload_part, "s3:UploadPartCopy")),
        ):
            yield Case(f"s3:{name} {size}", partial(requests, size), slow=size == "16MiB")
    for name, element in (
        ("ListObjects", "Contents"),
        ("ListObjectsV2", "Contents"),
        ("ListObjectVersions", "Version"),
    ):
        yield Case(f"s3:{name} 10 keys", partial(_list, f"s3:{name}", element, 10, Prefix="050/"))
        yield Case(f"s3:{name} {LISTED_KEYS} keys", partial(_list, f"s3:{name}", element, LISTED_KEYS), slow=True)
    folders = partial(_list, "s3:ListObjectsV2", "CommonPrefixes", LISTED_KEYS // 10, Delimiter="/")
    yield Case(f"s3:ListObjectsV2 {LISTED_KEYS // 10} folders", folders)
    for number in (2, 100):
        yield Case(f"s3:DeleteObjects {number} keys", partial(_delete_several, number), slow=number > 2)
        yield Case(f"s3:ListParts {number}", partial(_list_parts, number))
        yield Case(f"s3:ListMultipartUploads {number}", partial(_list_uploads, number))
    yield Case("s3:CompleteMultipartUpload 1KiB", partial(_complete, [1 << 10]))
    yield Case("s3:CompleteMultipartUpload 16MiB", partial(_complete, [8 << 20] * 2), slow=True)


def cases() -> Iterator[Case]:
    yield from _sized_cases()
    yield Case("s3:GetObject range", _get_range)
    yield Case("s3:GetObject unchanged", _get_unchanged)
    yield Case("s3:GetObject presigned", _get_presigned)
    yield Case("s3:GetObject missing", partial(_read, "s3:GetObject", "missing", "NoSuchKey", 404))
    yield Case("s3:HeadObject", partial(_read, "s3:HeadObject", "1KiB", "content-length: 1024", 200))
    yield Case("s3:HeadObject missing", partial(_read, "s3:HeadObject", "missing", "", 404))
    attributes = partial(_read, "s3:GetObjectAttributes", "1KiB", "<ObjectSize>1024<", 200)
    yield Case("s3:GetObjectAttributes", partial(attributes, ObjectAttributes=["ETag", "ObjectSize"]))
    yield Case("s3:PutObject conditional", partial(_put, "1KiB", IfNoneMatch="*"))
    sha256 = base64.b64encode(hashlib.sha256(content(1024)).digest()).decode()
    yield Case("s3:PutObject checksum", partial(_put, "1KiB", ChecksumSHA256=sha256))
    yield Case("s3:PutObject versioned", _put_version)
    for name, shows in {"Tagging": "measured", "Acl": "FULL_CONTROL", "LegalHold": "ON", "Retention": "GOV"}.items():
        yield Case(f"s3:GetObject{name}", partial(_get_attribute, name, shows))
        yield Case(f"s3:PutObject{name}", partial(_put_attribute, name))
    yield Case("s3:DeleteObjectTagging", _delete_tags)
    yield Case("s3:CreateMultipartUpload", _create_upload)
    yield Case("s3:AbortMultipartUpload", _abort)
    yield Case("s3:RenameObject", _rename, compared=False)
    yield Case("s3:RestoreObject", _restore, compared=False)
