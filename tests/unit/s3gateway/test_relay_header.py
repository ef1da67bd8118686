"""The mark of a request that another region's node passes on: believed only where it is proved, fresh and its own."""

from __future__ import annotations

from ipaddress import ip_network

import pytest

from s3gateway.http.client_address import ClientOrigin, origin_of
from s3gateway.http.request import S3Request
from s3gateway.regions.relay_header import MAX_AGE_SECONDS, RELAY_HEADER, RELAY_TLS_HEADER, RelayKeys

KEYS = RelayKeys.of("the secret of a cluster")
NOW = 1_800_000_000.0
FROM = ClientOrigin("203.0.113.7", True)
UNKNOWN = ClientOrigin(None, None)


def request(path: bytes = b"/b/k", **headers: str) -> S3Request:
    lines = {b"host": b"s3.eu", b"authorization": b"AWS4 x"}
    lines |= {name.replace("_", "-").encode(): value.encode() for name, value in headers.items()}
    return S3Request("GET", path, b"versionId=1", lines, client_host="10.0.0.1")


def marked(keys: RelayKeys = KEYS, path: bytes = b"/b/k") -> S3Request:
    asked = request(path, x_forwarded_for="198.51.100.1")
    asked.headers = {**asked.headers, RELAY_HEADER: keys.mark(request(), FROM, NOW)}
    return asked


def test_a_marked_request_comes_from_where_its_client_is() -> None:
    asked = marked()
    KEYS.recognize(asked, NOW + 1)
    assert (origin_of(asked, ()), asked.client_host, asked.scheme) == (FROM, "203.0.113.7", "https")
    assert asked.headers == request().headers


@pytest.mark.parametrize(("claimed", "seen"), [(b"1.2", "1.2"), (b"1.3", ""), (b"", "")])
def test_only_the_signed_tls_version_of_the_client_counts(claimed: bytes, seen: str) -> None:
    asked = marked()
    asked.tls_version = "1.3"  # This is the connection between the regions.
    value = KEYS.mark_tls(request(), asked.headers[RELAY_HEADER], "1.2").replace(b"1.2", claimed)
    asked.headers = {**asked.headers, RELAY_TLS_HEADER: value}
    KEYS.recognize(asked, NOW)
    assert (asked.headers, origin_of(asked, ()).tls_version) == (request().headers, seen)


def test_an_older_secret_is_believed_while_it_is_known() -> None:
    asked = marked()
    RelayKeys.of("the next secret of it", "the secret of a cluster").recognize(asked, NOW)
    assert origin_of(asked, ()) == FROM


@pytest.mark.parametrize(
    ("asked", "now"),
    [
        (marked(RelayKeys.of("another secret")), NOW),
        (marked(path=b"/b/other"), NOW),
        (marked(), NOW + MAX_AGE_SECONDS + 1),
        (marked(), NOW - MAX_AGE_SECONDS - 1),
    ],
)
def test_what_proves_nothing_leaves_the_client_unknown(asked: S3Request, now: float) -> None:
    KEYS.recognize(asked, now)
    assert RELAY_HEADER not in asked.headers
    assert (origin_of(asked, [ip_network("10.0.0.0/8")]), asked.client_host) == (UNKNOWN, "10.0.0.1")


@pytest.mark.parametrize("value", [b"", b" ", b"x", b"1 2 3 4", b"\xff a b c", b"1 a 1 " + b"0" * 64])
def test_junk_is_no_mark(value: bytes) -> None:
    asked = request()
    asked.headers = {**asked.headers, RELAY_HEADER: value}
    KEYS.recognize(asked, NOW)
    assert origin_of(asked, ()) == UNKNOWN
