"""The operation table is the whole of S3, and keeps what it promises."""

from __future__ import annotations

import inspect

import botocore.session
import pytest

from dataplane.access.actions import ACTIONS
from dataplane.access.policy.catalog import ACTIONS as ACTIONS_OF_POLICIES
from dataplane.access.policy.catalog import ResourceType
from dataplane.contracts.checksums import ChecksumAlgorithm
from s3gateway.authorization.policy_actions import operation_actions, required_actions, versioned_action
from s3gateway.http.request import S3Request
from s3gateway.operations.handlers import load_handlers
from s3gateway.routing.spec import BodyKind, Operation, ResourceScope, SupportLevel
from s3gateway.routing.table import OPERATIONS

OF_S3_CONTROL = {"ListTagsForResource", "TagResource", "UntagResource"}
OF_INDEXES = {"PutSearchIndex", "GetSearchIndex", "DeleteSearchIndex"}
OF_PERSONALDB = {
    "CreatePersonalDb",
    "GetPersonalDb",
    "SubmitPersonalDb",
    "DeletePersonalDb",
    "PutPersonalDbProjections",
    "GetPersonalDbProjections",
}
BEYOND_BOTOCORE = {
    "ListenAllBuckets",
    "ListenNotification",
    "PostBucketLogging",
    "PostObject",
    "SearchObjects",
    *OF_INDEXES,
    *OF_PERSONALDB,
    *OF_S3_CONTROL,
}
"""S3's operations that no SDK has, as the browser's form upload, and Anvil's own."""

SERVED = [row for row in OPERATIONS if row.support is not SupportLevel.REFUSED]


def ids(row: Operation) -> str:
    return row.name


def test_every_operation_of_botocore_has_one_row() -> None:
    names = [row.name for row in OPERATIONS]
    model = botocore.session.get_session().get_service_model("s3")
    assert len(names) == len(set(names))
    assert set(names) == set(model.operation_names) | BEYOND_BOTOCORE


def test_every_checksum_of_botocore_is_served() -> None:
    model = botocore.session.get_session().get_service_model("s3")
    assert {algorithm.name for algorithm in ChecksumAlgorithm} == set(model.shape_for("ChecksumAlgorithm").enum)


@pytest.mark.parametrize("row", OPERATIONS, ids=ids)
def test_rows_are_consistent(row: Operation) -> None:
    assert row.action in ACTIONS
    assert set(row.other_actions) <= ACTIONS
    assert bool(row.module) == (row.support is not SupportLevel.REFUSED)
    assert row.method in ("GET", "HEAD", "PUT", "POST", "DELETE")
    if row.method in ("GET", "HEAD", "DELETE"):
        assert row.body is BodyKind.NONE
    if row.scope is ResourceScope.SERVICE:
        assert not row.needs_bucket
    if row.superseded_by:
        twin = next(other for other in OPERATIONS if other.name == row.superseded_by)
        assert (twin.method, twin.scope, twin.subresource) == (row.method, row.scope, row.subresource)


@pytest.mark.parametrize("row", OPERATIONS, ids=ids)
def test_reading_needs_no_right_to_write_and_writing_does(row: Operation) -> None:
    reading = row.action.endswith((":read", ":list"))
    if row.method in ("GET", "HEAD"):
        # Whoever may upload parts may see which ones arrived.
        assert reading or row.name == "ListParts"
    elif row.name not in ("SelectObjectContent", "SearchObjects"):
        assert not reading


def test_every_served_row_has_its_handler() -> None:
    handlers = load_handlers(OPERATIONS)
    assert set(handlers) == {row.name for row in SERVED}
    for row in SERVED:
        handler = handlers[row.name]
        assert inspect.iscoroutinefunction(handler), row.name
        assert handler.__name__ == row.function, row.name


@pytest.mark.parametrize(
    ("name", "function"),
    [
        ("PutObject", "put_object"),
        ("ListObjectsV2", "list_objects_v2"),
        ("GetBucketAcl", "get_bucket_acl"),
        ("GetBucketCors", "get_bucket_cors"),
        ("UploadPartCopy", "upload_part_copy"),
    ],
)
def test_handlers_are_named_after_their_operation(name: str, function: str) -> None:
    row = next(row for row in OPERATIONS if row.name == name)
    assert row.function == function


@pytest.mark.parametrize("row", OPERATIONS, ids=ids)
def test_policies_have_a_name_for_every_operation(row: Operation) -> None:
    names = operation_actions(row)
    if not row.needs_bucket or names[0].startswith("s3express:"):
        assert all(":" in name for name in names)  # no policy of a bucket is ever asked about these
        return
    wanted = (
        ResourceType.OBJECT
        if row.scope is ResourceScope.OBJECT or row.name in ("DeleteObjects", "PostObject")
        else ResourceType.BUCKET
    )
    for name in names:
        assert ACTIONS_OF_POLICIES[name] is wanted
        assert ACTIONS_OF_POLICIES[versioned_action(name)] is wanted


def test_a_request_needs_all_that_it_asks_for() -> None:
    rows = {row.name: row for row in OPERATIONS}

    def asked(name: str, query: bytes = b"", **headers: str) -> tuple[str, ...]:
        lines = {header.replace("_", "-").encode(): value.encode() for header, value in headers.items()}
        return required_actions(rows[name], S3Request("PUT", b"/b/k", query, lines))

    assert asked("GetObject") == ("s3:GetObject",)
    assert asked("GetObject", b"versionId=3") == ("s3:GetObjectVersion",)
    assert asked("GetObjectAttributes", b"versionId=3") == ("s3:GetObjectVersionAttributes", "s3:GetObjectVersion")
    assert asked("PutObject", x_amz_meta_a="1") == ("s3:PutObject",)
    assert asked("CopyObject", x_amz_tagging="a=1", x_amz_grant_read="id=a", x_amz_acl="private") == (
        "s3:PutObject",
        "s3:PutObjectTagging",
        "s3:PutObjectAcl",
    )
    assert asked("PutObject", x_amz_object_lock_mode="GOVERNANCE", x_amz_object_lock_legal_hold="ON") == (
        "s3:PutObject",
        "s3:PutObjectRetention",
        "s3:PutObjectLegalHold",
    )
