"""Forged, expired, skewed and borrowed signatures: refused by name, before anything is read or written."""

from __future__ import annotations

import hashlib
import re
import time
from datetime import UTC, datetime, timedelta
from unittest import mock
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest

from tests.integration.hostile.conftest import BUCKET, Victim, code_of
from tests.support.requests.raw_http1 import Reply
from tests.support.requests.signing import presigned, signed
from tests.support.s3_node import App, signed_headers

BODY = b"forged"


def _at(victim: Victim, moment: datetime, method: str = "PUT", path: str = f"/{BUCKET}/large") -> Reply:
    app = victim.app
    request = signed(
        method, path, BODY, access_key=app.access_key, secret_key=app.secret_key, region=app.region,
        host=f"127.0.0.1:{victim.port}", at=moment,
    )  # fmt: skip
    lines = {name.decode(): value.decode() for name, value in request.headers.items()}
    return victim.send(f"{method} {path}", lines, BODY)


@pytest.mark.parametrize("minutes", [-16, 16, -60 * 24 * 400, 60 * 24 * 400])
def test_a_clock_that_is_wrong(victim: Victim, minutes: int) -> None:
    with victim.unharmed():
        reply = _at(victim, datetime.now(UTC) + timedelta(minutes=minutes))
        assert (reply.status, code_of(reply)) == (403, "RequestTimeTooSkewed")
        assert b"<MaxAllowedSkewMilliseconds>900000<" in reply.body


def test_a_clock_that_is_a_little_wrong_is_served(victim: Victim) -> None:
    for minutes in (-14, 14):
        reply = _at(victim, datetime.now(UTC) + timedelta(minutes=minutes), "GET", f"/{BUCKET}/small")
        assert reply.status == 200


FORGERIES = {
    "another secret": (lambda app: App(app.url, app.region, app.access_key, "x" * 40), 403, "SignatureDoesNotMatch"),
    "another key": (lambda app: App(app.url, app.region, "AKIDNOBODY", app.secret_key), 403, "InvalidAccessKeyId"),
    "another region": (
        lambda app: App(app.url, "moon-1", app.access_key, app.secret_key), 400, "AuthorizationHeaderMalformed",
    ),
    "a key with a quote": (lambda app: App(app.url, app.region, "'--", app.secret_key), 403, "InvalidAccessKeyId"),
}  # fmt: skip


@pytest.mark.parametrize("name", FORGERIES)
def test_a_forged_signature(victim: Victim, name: str) -> None:
    forge, status, code = FORGERIES[name]
    forger = forge(victim.app)
    with victim.unharmed():
        for method, path in (("PUT", "large"), ("DELETE", "large"), ("POST", "upload?uploads")):
            target, _, query = path.partition("?")
            reply = forger.raw(method, f"/{BUCKET}/{target}", f"{query}=" if query else "", body=BODY)
            assert (reply.status, reply.code) == (status, code)
            assert victim.app.secret_key not in reply.body.decode()


CHANGES = {
    "another method": ("DELETE", {}),
    "another header value": ("PUT", {"x-amz-meta-a": "2"}),
    "another body hash": ("PUT", {"X-Amz-Content-SHA256": hashlib.sha256(b"").hexdigest()}),
    "another host": ("PUT", {"Host": "evil.example.com"}),
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_signed_request_changed_on_its_way(victim: Victim, name: str) -> None:
    method, changes = CHANGES[name]
    lines = victim.signed("PUT", f"/{BUCKET}/large", body=BODY, x_amz_meta_a="1") | {"Content-Length": str(len(BODY))}
    with victim.unharmed():
        reply = victim.send(f"{method} /{BUCKET}/large", lines | changes, BODY)
        assert (reply.status, code_of(reply)) == (403, "SignatureDoesNotMatch")


def test_a_request_whose_time_was_changed_is_refused(victim: Victim) -> None:
    lines = victim.signed("PUT", f"/{BUCKET}/large", body=BODY) | {"Content-Length": str(len(BODY))}
    signed_at = lines["X-Amz-Date"]
    lines["X-Amz-Date"] = f"{signed_at[:-2]}{9 - int(signed_at[-2])}Z"  # Another second of the same day.
    with victim.unharmed():
        reply = victim.send(f"PUT /{BUCKET}/large", lines, BODY)
        assert (reply.status, code_of(reply)) == (403, "SignatureDoesNotMatch")


def test_a_header_that_nobody_signed(victim: Victim) -> None:
    lines = victim.signed("PUT", f"/{BUCKET}/large", body=BODY) | {"Content-Length": str(len(BODY))}
    with victim.unharmed():
        reply = victim.send(f"PUT /{BUCKET}/large", lines | {"x-amz-copy-source": f"/{BUCKET}/small"}, BODY)
        assert (reply.status, code_of(reply)) == (403, "AccessDenied")
        assert b"x-amz-copy-source" in reply.body


MALFORMED = {
    "AWS4-HMAC-SHA256": "AuthorizationHeaderMalformed",
    "AWS4-HMAC-SHA256 Credential=a/b/c/s3/aws4_request, SignedHeaders=host, Signature=": "AuthorizationHeaderMalformed",
    "AWS4-HMAC-SHA256 Credential=////, SignedHeaders=host, Signature=" + "0" * 64: "AuthorizationHeaderMalformed",
    "AWS4-HMAC-SHA256 " + "Credential=a," * 500: "AuthorizationHeaderMalformed",
    "AWS c2lnbmF0dXJl": "InvalidArgument",
    "AWS4-ECDSA-P256-SHA256 Credential=x": "InvalidRequest",
    "Basic dXNlcjpodW50ZXIy": "InvalidArgument",
    "Bearer eyJhbGciOiJub25lIn0.e30.": "InvalidArgument",
    "": "InvalidArgument",
}


def test_an_authorization_that_is_none(victim: Victim) -> None:
    with victim.unharmed():
        for value, code in MALFORMED.items():
            lines = {"Host": "x", "Authorization": value, "Content-Length": "6"}
            reply = victim.send(f"PUT /{BUCKET}/large", lines, BODY)
            assert (reply.status, code_of(reply)) == (400, code), value
            assert b"dXNlcjpodW50ZXIy" not in reply.body
            assert b"eyJhbGciOiJub25lIn0" not in reply.body


# ---------------------------------------------------------------- presigned


def _presigned(victim: Victim, method: str, key: str, *, expires: int = 600, at: datetime | None = None) -> str:
    """Path and query."""
    app = victim.app
    request = presigned(
        method, f"/{BUCKET}/{key}", access_key=app.access_key, secret_key=app.secret_key, region=app.region,
        host=f"127.0.0.1:{victim.port}", expires_seconds=expires, at=at,
    )  # fmt: skip
    return f"/{BUCKET}/{key}?{request.raw_query.decode()}"


def _ask(victim: Victim, method: str, target: str, body: bytes = b"") -> Reply:
    lines = {"Host": f"127.0.0.1:{victim.port}", **({"Content-Length": str(len(body))} if body else {})}
    return victim.send(f"{method} {target}", lines, body)


def test_a_presigned_url_works_for_what_it_says(victim: Victim) -> None:
    assert _ask(victim, "GET", _presigned(victim, "GET", "small")).body == b"small"


def test_a_presigned_url_that_has_expired(victim: Victim) -> None:
    hour_ago = datetime.now(UTC) - timedelta(hours=1)
    with victim.unharmed():
        for method in ("GET", "PUT", "DELETE"):
            reply = _ask(victim, method, _presigned(victim, method, "large", at=hour_ago), BODY)
            assert (reply.status, code_of(reply)) == (403, "AccessDenied")
            assert b"Request has expired" in reply.body


EDITS = {
    "another key": (lambda url: url.replace("/small?", "/large?"), "SignatureDoesNotMatch"),
    "a longer life": (lambda url: url.replace("Expires=600", "Expires=601"), "SignatureDoesNotMatch"),
    "a life of a year": (
        lambda url: url.replace("Expires=600", "Expires=31536000"), "AuthorizationQueryParametersError",
    ),
    "a negative life": (lambda url: url.replace("Expires=600", "Expires=-1"), "AuthorizationQueryParametersError"),
    "no life": (lambda url: url.replace("X-Amz-Expires=600&", ""), "AuthorizationQueryParametersError"),
    "another parameter": (lambda url: url + "&versionId=null", "SignatureDoesNotMatch"),
    "a copy source": (lambda url: url + f"&x-amz-copy-source=%2F{BUCKET}%2Fsmall", "SignatureDoesNotMatch"),
    "a subresource": (lambda url: url.replace("?", "?acl&", 1), "SignatureDoesNotMatch"),
    "another algorithm": (lambda url: url.replace("HMAC-SHA256", "HMAC-SHA1"), "AuthorizationQueryParametersError"),
    "a signature of zeros": (
        lambda url: re.sub("Signature=[0-9a-f]+", "Signature=" + "0" * 64, url), "SignatureDoesNotMatch",
    ),
    "no signature": (lambda url: re.sub("&X-Amz-Signature=[0-9a-f]+", "", url), "AuthorizationQueryParametersError"),
    "a session token": (lambda url: url + "&X-Amz-Security-Token=x", "InvalidToken"),
}  # fmt: skip


def test_a_presigned_url_with_an_edit(victim: Victim) -> None:
    with victim.unharmed():
        for name, (edit, code) in EDITS.items():
            reply = _ask(victim, "GET", edit(_presigned(victim, "GET", "small")))
            assert code_of(reply) == code, name
            assert reply.status in (400, 403)


def test_a_presigned_url_for_another_method(victim: Victim) -> None:
    with victim.unharmed():
        for method in ("PUT", "DELETE"):
            reply = _ask(victim, method, _presigned(victim, "GET", "large"), BODY)
            assert (reply.status, code_of(reply)) == (403, "SignatureDoesNotMatch")


def test_a_presigned_url_and_a_header_together(victim: Victim) -> None:
    target = _presigned(victim, "GET", "small")
    lines = signed_headers(victim.app, "GET", f"/{BUCKET}/small", {}, headers={})
    with victim.unharmed():
        reply = victim.send(f"GET {target}", lines)
        assert (reply.status, code_of(reply)) == (400, "InvalidArgument")


def _presigned_v2(victim: Victim, at_seconds: float) -> str:
    client = victim.app.s3(signature_version="s3")
    with mock.patch("botocore.auth.time.time", lambda: at_seconds):
        url = client.generate_presigned_url("get_object", Params={"Bucket": BUCKET, "Key": "small"}, ExpiresIn=600)
    parts = urlsplit(url)
    return f"{parts.path}?{parts.query}"


def test_a_presigned_url_of_version_2(victim: Victim) -> None:
    good = _presigned_v2(victim, time.time())
    assert _ask(victim, "GET", good).body == b"small"
    path, _, query = good.partition("?")
    fields = dict(parse_qsl(query))
    with victim.unharmed():
        assert b"Request has expired" in _ask(victim, "GET", _presigned_v2(victim, time.time() - 3600)).body
        for name, value in (
            ("Signature", "AAAA"),
            ("Expires", str(int(time.time()) + 90_000)),
            ("AWSAccessKeyId", "A"),
        ):
            reply = _ask(victim, "GET", f"{path}?{urlencode(fields | {name: value})}")
            assert (reply.status, code_of(reply)[:9]) == (403, "InvalidAc" if name == "AWSAccessKeyId" else "Signature")
        for method in ("PUT", "DELETE"):
            assert _ask(victim, method, good, BODY).status == 403


def test_nobody_may_nothing(victim: Victim) -> None:
    with victim.unharmed():
        for method, query in (("PUT", ""), ("DELETE", ""), ("GET", ""), ("POST", "uploads")):
            reply = victim.nobody.raw(method, f"/{BUCKET}/large", query, body=BODY if method == "PUT" else b"")
            assert (reply.status, reply.code) == (403, "AccessDenied")
