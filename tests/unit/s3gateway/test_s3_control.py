"""Which requests are S3 Control's, and the bucket they name."""

from __future__ import annotations

import pytest

from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.s3_control import control_request_bucket, is_control_request
from tests.support.gateway import Fixture
from tests.support.requests.signing import signed

ACCOUNT = {"x-amz-account-id": "123456789012"}


def asked(path: bytes, account: bytes | None = b"123456789012") -> S3Request:
    return S3Request("GET", path, b"", {} if account is None else {b"x-amz-account-id": account})


def test_the_account_tells_control_from_a_bucket_called_like_the_version() -> None:
    path = b"/v20180820/tags/arn%3Aaws%3As3%3A%3A%3Aphotos"
    assert is_control_request(asked(path))
    assert not is_control_request(asked(path, None))
    assert not is_control_request(asked(b"/photos/v20180820/tags/x"))


@pytest.mark.parametrize(
    "path",
    [
        b"arn%3Aaws%3As3%3A%3A%3Aphotos",
        b"arn:aws:s3:::photos",
        b"arn%3Aaws%3As3%3Aus-east-1%3A123456789012%3Abucket%2Fphotos",
        b"arn:aws-cn:s3:us-east-1:123456789012:bucket/photos",
    ],
)
def test_the_bucket_of_an_arn(path: bytes) -> None:
    assert control_request_bucket(asked(b"/v20180820/tags/" + path)) == "photos"


@pytest.mark.parametrize(
    ("path", "code"),
    [
        (b"/v20180820/tags/photos", "InvalidArgument"),
        (b"/v20180820/tags/", "InvalidArgument"),
        (b"/v20180820/tags/arn:aws:sqs:::photos", "InvalidArgument"),
        (b"/v20180820/tags/arn:aws:s3:::P", "InvalidBucketName"),
        (b"/v20180820/tags/arn:aws:s3:us-east-1:1:accesspoint/photos", "NotImplemented"),
        (b"/v20180820/configuration/publicAccessBlock", "NotImplemented"),
    ],
)
def test_what_is_not_served(path: bytes, code: str) -> None:
    with pytest.raises(S3Error) as caught:
        control_request_bucket(asked(path))
    assert caught.value.code == code


async def test_errors_are_where_clients_of_control_look() -> None:
    reply = await Fixture().signed("GET", "/v20180820/tags/arn%3Aaws%3As3%3A%3A%3Anowhere", headers=ACCOUNT)
    assert (reply.status, reply.xml.findtext("Error/Code")) == (404, "NoSuchBucket")


async def test_the_account_before_the_host_is_no_bucket() -> None:
    async def named(call: Call) -> Response:
        return Response(200, [], call.bucket.name.encode())

    fixture = Fixture(named, domains=("s3.example.com",))
    path = "/v20180820/tags/arn%3Aaws%3As3%3A%3A%3Abucket"
    reply = await fixture.send(signed("GET", path, headers=ACCOUNT, host="123456789012.s3.example.com"))
    assert (reply.status, reply.body) == (200, b"bucket")
