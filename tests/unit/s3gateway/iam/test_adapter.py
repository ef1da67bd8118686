"""The query protocol: what is IAM's or STS's, how results and refusals are written."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlencode, urlsplit
from xml.etree import ElementTree

import pytest
from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from dataplane import errors
from dataplane.ports import AccountCall
from s3gateway.app import S3Gateway
from s3gateway.http.request import S3Request
from s3gateway.iam.adapter import MAX_BODY_BYTES
from s3gateway.iam.error_codes import to_iam_error
from s3gateway.iam.responses import result_document
from s3gateway.settings import GatewaySettings
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.gateway import gateway_over
from tests.support.requests.asgi_client import Reply, exchange
from tests.support.requests.signing import ACCESS_KEY, HOST, SECRET_KEY

FORM = "application/x-www-form-urlencoded; charset=utf-8"


class Accounts:
    """Answers with its name, and keeps what it was asked."""

    def __init__(self, error: errors.DomainError | None = None) -> None:
        self.asked: list[AccountCall] = []
        self._error = error

    async def handle(self, call: AccountCall) -> Mapping[str, Any] | None:
        self.asked.append(call)
        if self._error is not None:
            raise self._error
        if call.parameters.get("Action") == "AssumeRoleWithWebIdentity":
            call.external_caller.actor = "web:someone"
            return {"Credentials": {"AccessKeyId": "ASIA", "Expiration": datetime.now(UTC)}}
        return {"Name": "here"}


async def post(
    accounts: Accounts,
    parameters: Mapping[str, str],
    *,
    service: str = "iam",
    body: bytes | None = None,
    **options: str,
) -> Reply:
    """`service` "": unsigned. `body` is sent instead of what was signed."""
    form = urlencode(parameters).encode()
    request = AWSRequest("POST", f"http://{HOST}/", {"Content-Type": FORM, "Host": options.get("host", HOST)}, form)
    if service:
        credentials = Credentials(options.get("access_key", ACCESS_KEY), SECRET_KEY)
        SigV4Auth(credentials, service, options.get("region", "us-east-1")).add_auth(request)
    headers = {name.lower().encode(): str(value).encode() for name, value in request.headers.items()}
    sent = form if body is None else body
    headers[b"content-length"] = str(len(sent)).encode()
    return await exchange(gateway(accounts), S3Request("POST", b"/", b"", headers), [sent])


async def ask(accounts: Accounts, method: str, query: str, service: str) -> Reply:
    """Without a body. `service` "": unsigned."""
    request = AWSRequest(method, f"http://{HOST}/?{query}", {"Host": HOST})
    if service:
        SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), service, "us-east-1").add_auth(request)
    headers = {name.lower().encode(): str(value).encode() for name, value in request.headers.items()}
    return await exchange(gateway(accounts), S3Request(method, b"/", query.encode(), headers), [])


def gateway(accounts: Accounts) -> S3Gateway:
    directory = MemoryDirectory()
    directory.add_app(ACCESS_KEY, SECRET_KEY)
    return gateway_over(directory, None, GatewaySettings(domains=("s3.test",)), accounts=accounts)


def code(reply: Reply) -> str:
    found = ElementTree.fromstring(reply.body).find(".//{*}Code")
    return "" if found is None else found.text or ""


@pytest.mark.parametrize("service", ["iam", "sts"])
@pytest.mark.parametrize("region", ["us-east-1", ""])
async def test_a_signed_form_is_answered(service: str, region: str) -> None:
    accounts = Accounts()
    reply = await post(accounts, {"Action": "GetThing", "Name": "a b"}, service=service, region=region)
    assert reply.status == 200
    root = ElementTree.fromstring(reply.body)
    assert root.tag.startswith(f"{{https://{service}.amazonaws.com/") and root.tag.endswith("GetThingResponse")
    assert root.findtext("{*}GetThingResult/{*}Name") == "here"
    (call,) = accounts.asked
    assert (call.service, call.parameters["Name"]) == (service, "a b")
    assert call.principal is not None and call.principal.access_key == ACCESS_KEY


async def test_nobody_signs_a_web_identity() -> None:
    accounts = Accounts()
    assert (await post(accounts, {"Action": "AssumeRoleWithWebIdentity"}, service="")).status == 200
    assert accounts.asked[0].principal is None


@pytest.mark.parametrize("method", ["GET", "POST"])
@pytest.mark.parametrize("service", ["iam", "sts", ""])
async def test_parameters_in_the_query(method: str, service: str) -> None:
    """As clients of MinIO send AssumeRoleWithWebIdentity: a POST without a body."""
    accounts = Accounts()
    reply = await ask(accounts, method, "Action=GetThing&Name=a%20b", service)
    assert reply.status == 200
    (call,) = accounts.asked
    assert (call.service, call.parameters["Name"]) == (service or "sts", "a b")
    assert (call.principal is None) == (not service)


@pytest.mark.parametrize("expires", [60, None])
async def test_a_presigned_call(expires: int | None) -> None:
    """As Vault and Kubernetes let somebody else ask GetCallerIdentity for its caller."""

    class WithoutExpiry(SigV4QueryAuth):  # type: ignore[misc]
        """As Go's SDK signs."""

        def canonical_request(self, request: Any) -> str:
            if expires is None:
                request.url = re.sub("&X-Amz-Expires=[0-9]+", "", request.url)
            return str(super().canonical_request(request))

    request = AWSRequest("POST", f"http://{HOST}/?Action=GetThing", {"Host": HOST})
    WithoutExpiry(Credentials(ACCESS_KEY, SECRET_KEY), "sts", "us-east-1", expires=expires or 60).add_auth(request)
    query = urlsplit(request.url).query
    assert ("X-Amz-Expires" in query) == (expires is not None)
    other = query.replace("GetThing", "GetOther")
    for sent, body, status in ((query, b"", 200), (other, b"", 403), (query, b"Action=GetOther", 403)):
        accounts = Accounts()
        headers = {b"host": HOST.encode(), b"content-length": str(len(body)).encode()}
        asked = S3Request("POST", b"/", sent.encode(), headers)
        assert (await exchange(gateway(accounts), asked, [body])).status == status
        assert [call.principal is not None for call in accounts.asked] == [True] * (status == 200)


@pytest.mark.parametrize(("query", "service"), [("Action=GetThing", "s3"), ("x-id=ListBuckets", ""), ("", "")])
async def test_what_is_s3s(query: str, service: str) -> None:
    accounts = Accounts()
    await ask(accounts, "GET", query, service)
    assert accounts.asked == []


async def test_other_bytes_than_those_signed() -> None:
    accounts = Accounts()
    reply = await post(accounts, {"Action": "GetThing"}, body=b"Action=DeleteThing")
    assert (reply.status, code(reply), accounts.asked) == (403, "SignatureDoesNotMatch", [])


async def test_an_unknown_key_and_too_long_a_body() -> None:
    reply = await post(Accounts(), {"Action": "GetThing"}, access_key="AKIDOTHER")
    assert (reply.status, code(reply)) == (403, "InvalidClientTokenId")
    reply = await post(Accounts(), {"Action": "GetThing"}, body=b"a" * (MAX_BODY_BYTES + 1))
    assert (reply.status, code(reply)) == (400, "MaxMessageLengthExceeded")


async def test_a_buckets_own_host_is_s3s() -> None:
    accounts = Accounts()
    await post(accounts, {"Action": "GetThing"}, host="bucket.s3.test")
    assert accounts.asked == []


async def test_a_refusal_names_itself() -> None:
    accounts = Accounts(errors.NoSuchResource("user", "ann"))
    reply = await post(accounts, {"Action": "GetUser"})
    assert (reply.status, code(reply)) == (404, "NoSuchEntity")
    assert b"There is no user 'ann'." in reply.body


def every_error(kind: type[errors.DomainError] = errors.DomainError) -> Iterator[type[errors.DomainError]]:
    for below in kind.__subclasses__():
        yield below
        yield from every_error(below)


@pytest.mark.parametrize("kind", list(every_error()))
def test_every_domain_error_has_a_code(kind: type[errors.DomainError]) -> None:
    for service in ("iam", "sts"):
        assert to_iam_error(kind.__new__(kind), service).status >= 400


def test_lists_entries_and_moments() -> None:
    result = {
        "When": datetime(2026, 1, 1, tzinfo=UTC),
        "Yes": True,
        "Users": [{"Name": "<a>"}],
        "None": [],
        "Map": (("a", 1),),
    }
    document = result_document("iam", "GetThing", result, "ID").decode()
    for part in (
        "<When>2026-01-01T00:00:00Z</When><Yes>true</Yes>",
        "<Users><member><Name>&lt;a&gt;</Name></member></Users><None></None>",
        "<Map><entry><key>a</key><value>1</value></entry></Map>",
        "<RequestId>ID</RequestId>",
    ):
        assert part in document
    assert "GetThingResult" not in result_document("iam", "GetThing", None, "ID").decode()
