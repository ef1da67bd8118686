"""Every condition key that a policy may name has its value."""

from __future__ import annotations

import pytest

from dataplane.access.policy.catalog import CONDITION_KEYS, EXISTING_TAG, PRINCIPAL_TAG, REQUEST_TAG
from dataplane.access.policy.patterns import UnresolvedCondition
from dataplane.contracts.principals import Principal
from s3gateway.authorization.condition_values import ConditionValues, ExtraValues
from s3gateway.http.client_address import ClientOrigin
from s3gateway.http.request import S3Request

HEADERS = {
    b"referer": b"https://example.com/",
    b"user-agent": b"curl",
    b"x-amz-acl": b"private",
    b"x-amz-copy-source": b"/photos%2Fa%20b?versionId=3",
    b"x-amz-tagging": b"team=red&stage=",
}
REQUEST = S3Request("PUT", b"/b/k", b"prefix=a%2F&delimiter&max-keys=5&versionId=3", HEADERS)
ANN = Principal(2, "acme", 7, "ann", "AK")
VALUES = ConditionValues(REQUEST, ANN, ClientOrigin("192.0.2.1", True), 1767225600.5, operation="CopyObject")


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("aws:currenttime", "2026-01-01T00:00:00+00:00"),
        ("aws:epochtime", "1767225600"),
        ("aws:principalaccount", "acme"),
        ("aws:principalarn", "arn:aws:iam::acme:user/ann"),
        ("aws:principaltype", "User"),
        ("aws:referer", "https://example.com/"),
        ("aws:securetransport", "true"),
        ("aws:sourceip", "192.0.2.1"),
        ("aws:userid", "AIDAAAAAAAAAAAAAAAAH"),
        ("aws:useragent", "curl"),
        ("aws:username", "ann"),
        ("s3:delimiter", ""),
        ("s3:max-keys", "5"),
        ("s3:prefix", "a/"),
        ("s3:versionid", "3"),
        ("s3:x-amz-acl", "private"),
        ("s3:x-amz-copy-source", "photos/a b"),
        ("s3:x-amz-storage-class", None),
        ("s3:requestobjecttag/team", "red"),
        ("s3:requestobjecttag/Team", None),
        ("s3:existingobjecttag/team", None),
    ],
)
def test_values(key: str, value: str | None) -> None:
    assert VALUES(key) == (None if value is None else (value,))


def test_every_key_of_the_catalogue_is_known() -> None:
    nobody = ConditionValues(S3Request("GET", b"/", b"", {}), None, ClientOrigin(None, None), 0.0)
    for name in CONDITION_KEYS:
        key = f"{name}/a" if name in (EXISTING_TAG, REQUEST_TAG, PRINCIPAL_TAG) else name
        for values in (VALUES, nobody):
            found = values(key)
            assert found is None or isinstance(found, tuple | UnresolvedCondition)
    assert nobody("aws:sourceip") is UnresolvedCondition.UNKNOWN
    assert nobody("aws:securetransport") is UnresolvedCondition.UNKNOWN
    assert nobody("aws:username") is None


def test_what_else_is_known() -> None:
    known = ExtraValues(version_id="9", prefix="k", existing_tags={"team": "blue"}, request_tags={"team": "green"})
    values = ConditionValues(REQUEST, ANN, ClientOrigin("192.0.2.1", True), 0.0, known)
    for key, value in (
        ("s3:versionid", "9"),
        ("s3:prefix", "k"),
        ("s3:existingobjecttag/team", "blue"),
        ("s3:requestobjecttag/team", "green"),
        ("s3:requestobjecttagkeys", "team"),
    ):
        assert values(key) == (value,)


def test_parts_of_an_upload_were_judged_with_it() -> None:
    values = ConditionValues(REQUEST, ANN, ClientOrigin("192.0.2.1", True), 0.0, operation="UploadPartCopy")
    assert values("s3:x-amz-acl") is UnresolvedCondition.SETTLED
    assert values("s3:requestobjecttag/team") is UnresolvedCondition.SETTLED
    assert values("s3:x-amz-copy-source") == ("photos/a b",)


@pytest.mark.parametrize(
    ("operation", "key", "header", "value"),
    [
        ("PostObject", "s3:x-amz-copy-source", b"x-amz-copy-source", b"photos/k"),
        ("SubmitPersonalDb", "s3:if-none-match", b"if-none-match", b"*"),
        ("RenameObject", "s3:object-lock-legal-hold", b"x-amz-object-lock-legal-hold", b"ON"),
    ],
)
def test_a_header_counts_only_where_it_has_an_effect(operation: str, key: str, header: bytes, value: bytes) -> None:
    request = S3Request("PUT", b"/b/k", b"", {header: value})
    for name, expected in ((operation, None), ("CopyObject", (value.decode(),))):
        values = ConditionValues(request, ANN, ClientOrigin(None, None), 0.0, operation=name, actions=("s3:PutObject",))
        assert values(key) == expected
