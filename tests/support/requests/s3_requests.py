"""Generates a valid request for every S3 operation in the gateway's table, from botocore's model.

An operation needs custom code here only if botocore lacks it, or if S3 requires more than the model specifies.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

import botocore.session
from botocore.model import Shape
from botocore.serialize import create_serializer

from s3gateway.routing.spec import Operation
from tests.support.requests.kept_documents import BY_ID
from tests.support.requests.model_arguments import least
from tests.support.requests.upload_form import form_body, post
from tests.support.s3_node import App, Reply
from tests.support.text_search import wait_for_index

BODY: Final = b"by somebody else"
"""Of what is uploaded."""
UNTIL: Final = datetime(2099, 1, 1, tzinfo=UTC)

_SCHEMA: Final = json.dumps(
    {
        "format": 1,
        "statements": [["table", "notes", "CREATE TABLE notes (id INTEGER PRIMARY KEY)"]],
        "user_version": 0,
        "application_id": 0,
    }
).encode()

_MODEL: Final = botocore.session.get_session().get_service_model("s3")
_SERIALIZER: Final = create_serializer("rest-xml")
_MORE: Final[Mapping[str, Mapping[str, Any]]] = {
    "CompleteMultipartUpload": {
        "MultipartUpload": {"Parts": [{"PartNumber": 1, "ETag": hashlib.md5(BODY).hexdigest()}]}
    },
    "CopyObject": {"MetadataDirective": "REPLACE"},
    "ListDirectoryBuckets": {"MaxDirectoryBuckets": 1},
    "PutBucketAccelerateConfiguration": {"AccelerateConfiguration": {"Status": "Suspended"}},
    "PutBucketAcl": {"ACL": "private"},
    "PutBucketAnalyticsConfiguration": {"AnalyticsConfiguration": {"Id": "x", **BY_ID["Analytics"]}},
    "PutBucketCors": {"CORSConfiguration": {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]}},
    "PutBucketEncryption": {
        "ServerSideEncryptionConfiguration": {
            "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]
        }
    },
    "PutBucketLifecycleConfiguration": {
        "LifecycleConfiguration": {"Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 999}}]}
    },
    "PutBucketReplication": {
        "ReplicationConfiguration": {
            "Role": "",
            "Rules": [{"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": "arn:aws:s3:::no-such-bucket"}}],
        }
    },
    "PutBucketVersioning": {"VersioningConfiguration": {"Status": "Enabled"}},
    "PutBucketWebsite": {"WebsiteConfiguration": {"IndexDocument": {"Suffix": "index.html"}}},
    "PutObject": {"Body": BODY},
    "PutObjectAcl": {"ACL": "private"},
    "PutObjectLegalHold": {"LegalHold": {"Status": "ON"}},
    "PutObjectLockConfiguration": {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}},
    "PutObjectRetention": {"Retention": {"Mode": "GOVERNANCE", "RetainUntilDate": UNTIL}},
    "RestoreObject": {"RestoreRequest": {"Days": 1}},
    "SelectObjectContent": {
        "Expression": "SELECT * FROM S3Object",
        "InputSerialization": {"CSV": {}},
        "OutputSerialization": {"CSV": {}},
    },
    "UploadPart": {"Body": BODY},
}
"""By operation: what S3 wants besides what the model requires."""


@dataclass(frozen=True, slots=True)
class Aim:
    """What requests are about."""

    bucket: str
    key: str
    upload_id: str
    version_id: str = ""
    """Where it is empty, requests name no version."""
    source: str = ""
    """`bucket/key` that is copied; where it is empty, the object itself."""


class WireRequest(NamedTuple):
    method: str
    path: str
    query: str
    headers: Mapping[str, str]
    body: bytes


def ask(app: App, row: Operation, aim: Aim) -> Reply:
    """Sends the row's request as `app`."""
    if row.name not in _MODEL.operation_names:
        assert row.name in _BY_HAND, f"botocore does not know {row.name}: say in _BY_HAND how it is asked for"
        return _BY_HAND[row.name](app, aim)
    wanted = wire_request(row, aim)
    return app.raw(wanted.method, wanted.path, wanted.query, headers=wanted.headers, body=wanted.body)


def wire_request(row: Operation, aim: Aim) -> WireRequest:
    """Unsigned. Only for operations that botocore knows."""
    operation = _MODEL.operation_model(row.name)
    shape, arguments = operation.input_shape, {}
    if shape is not None:
        arguments = {**least(shape, lambda _, member: _text(aim, member)), **_MORE.get(row.name, {})}
        if aim.version_id and "VersionId" in shape.members:
            arguments["VersionId"] = aim.version_id
    made = _SERIALIZER.serialize_to_request(arguments, operation)
    path, _, query = made["url_path"].partition("?")
    named = "&".join(f"{name}={value}" for name, value in made["query_string"].items())
    body = made["body"]
    headers = dict(made["headers"])
    if body:
        headers["Content-MD5"] = base64.b64encode(hashlib.md5(body).digest()).decode()
    return WireRequest(made["method"], path, "&".join(filter(None, (query, named))), headers, body)


def _text(aim: Aim, shape: Shape) -> str:
    match shape.name:
        case "BucketName":
            return aim.bucket
        case "ObjectKey":
            return aim.key
        case "MultipartUploadId":
            return aim.upload_id
        case "CopySource":
            return aim.source or f"{aim.bucket}/{aim.key}"
        case "Policy":
            told = {"Action": "s3:GetObjectTorrent", "Resource": f"arn:aws:s3:::{aim.bucket}/*"}
            return json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Deny", "Principal": "*", **told}})
    return ""


def _post_object(app: App, aim: Aim) -> Reply:
    fields = {"key": aim.key}
    if app.access_key:
        fields = app.s3().generate_presigned_post(aim.bucket, aim.key)["fields"]
    return post(app, aim.bucket, form_body(fields, BODY))


def _of_control(method: str, query: str = "", body: bytes = b"") -> Callable[[App, Aim], Reply]:
    account = {"x-amz-account-id": "123456789012"}
    return lambda app, aim: app.raw(
        method, f"/v20180820/tags/arn:aws:s3:::{aim.bucket}", query, headers=account, body=body
    )


def _listen(app: App, aim: Aim) -> Reply:
    """With a token that is none: who may listen is told so, and not kept waiting for events."""
    return app.raw(
        "GET", f"/{aim.bucket}", "after=none&events=s3:ObjectCreated:*", headers={"accept": "text/event-stream"}
    )


def _put_search_index(app: App, aim: Aim) -> Reply:
    reply = app.raw("PUT", f"/{aim.bucket}", "searchIndex", body=b"{}")
    if reply.status == 200:
        wait_for_index(app, aim.bucket)  # whoever asks for it later is told the same each time
    return reply


_BY_HAND: Final[Mapping[str, Callable[[App, Aim], Reply]]] = {
    # Server-Sent Events are refused after authorization, so an authorized caller does not wait for events.
    "ListenAllBuckets": lambda app, aim: app.raw("GET", "/", "events=s3:*", headers={"accept": "text/event-stream"}),
    "ListenNotification": _listen,
    "PostObject": _post_object,
    "PostBucketLogging": lambda app, aim: app.raw("POST", f"/{aim.bucket}", "logging"),
    "SearchObjects": lambda app, aim: app.raw("POST", f"/{aim.bucket}", "search", body=b"{}"),
    "PutSearchIndex": _put_search_index,
    "GetSearchIndex": lambda app, aim: app.raw("GET", f"/{aim.bucket}", "searchIndex"),
    "DeleteSearchIndex": lambda app, aim: app.raw("DELETE", f"/{aim.bucket}", "searchIndex"),
    "CreatePersonalDb": lambda app, aim: app.raw("PUT", f"/{aim.bucket}/{aim.key}", "personaldb", body=_SCHEMA),
    "GetPersonalDb": lambda app, aim: app.raw("GET", f"/{aim.bucket}/{aim.key}", "personaldb&after=1"),
    "SubmitPersonalDb": lambda app, aim: app.raw("POST", f"/{aim.bucket}/{aim.key}", "personaldb&index=2", body=b"T"),
    "DeletePersonalDb": lambda app, aim: app.raw("DELETE", f"/{aim.bucket}/{aim.key}", "personaldb"),
    "PutPersonalDbProjections": lambda app, aim: app.raw(
        "PUT", f"/{aim.bucket}/{aim.key}", "personaldb-projections", body=b"{}"
    ),
    "GetPersonalDbProjections": lambda app, aim: app.raw("GET", f"/{aim.bucket}/{aim.key}", "personaldb-projections"),
    "ListTagsForResource": _of_control("GET"),
    "TagResource": _of_control("POST", body=b"<TagResourceRequest><Tags/></TagResourceRequest>"),
    "UntagResource": _of_control("DELETE", "tagKeys=x"),
}
