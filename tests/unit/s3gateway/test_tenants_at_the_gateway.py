"""Limits of tenants as their clients meet them: who is refused, who is slowed, and who is counted for whom."""

from __future__ import annotations

import time
from dataclasses import replace

import pytest

from dataplane.contracts.tenant_limits import RateLimits
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from tests.support.gateway import Fixture
from tests.support.requests.signing import ACCESS_KEY

MIB = 1 << 20


def limited(fixture: Fixture, rates: RateLimits) -> Fixture:
    """The tenant of the signed requests, and of all buckets but `foreign`, has these limits."""
    directory = fixture.directory
    credential = directory.credentials[ACCESS_KEY]
    directory.credentials[ACCESS_KEY] = replace(credential, principal=replace(credential.principal, rates=rates))
    for name, bucket in directory.buckets.items():
        if bucket.tenant_id == credential.principal.tenant_id:
            directory.buckets[name] = replace(bucket, rates=rates)
    return fixture


async def echo(call: Call) -> Response:
    body = b""
    while piece := await call.stream.read():
        body += piece
    return Response(200, body=body)


async def test_anonymous_requests_count_for_the_tenant_of_the_bucket() -> None:
    fixture = limited(Fixture(), RateLimits(requests_per_second=1, request_burst=3))
    replies = [await fixture.anonymous("GET", "/public/k") for _ in range(2)]
    replies += [await fixture.signed("GET", "/bucket/k") for _ in range(2)]
    assert [reply.status for reply in replies] == [200, 200, 200, 503]
    assert (replies[3].error, replies[3].headers["retry-after"]) == ("SlowDown", "1")
    refused = await fixture.anonymous("GET", "/public/k")
    assert refused.error == "SlowDown"
    assert (await fixture.anonymous("GET", "/foreign/k")).error == "AccessDenied", "another tenant's is not limited"


async def test_requests_that_are_over_make_way() -> None:
    fixture = limited(Fixture(), RateLimits(parallel_requests=1))
    for _ in range(5):
        assert (await fixture.signed("GET", "/bucket/k")).status == 200
        assert (await fixture.signed("GET", "/nowhere/k")).status == 404


@pytest.mark.parametrize("direction", ["upload_bytes_per_second", "download_bytes_per_second"])
async def test_bytes_too_fast_are_slowed_and_not_taken_for_a_stall(
    direction: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The ninth MiB has to wait for an eighth of a second: longer than a client may stall."""
    monkeypatch.setattr("s3gateway.admission.inflight.SWEEP_SECONDS", 0.01)
    fixture = limited(Fixture(echo, idle_timeout_seconds=0.05), RateLimits(**{direction: 8 * MIB}))
    began = time.monotonic()
    reply = await fixture.signed("PUT", "/bucket/k", bytes(9 * MIB))
    assert (reply.status, len(reply.body), reply.complete) == (200, 9 * MIB, True)
    assert time.monotonic() - began >= 0.125
