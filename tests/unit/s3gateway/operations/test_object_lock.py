"""Retention, legal hold and lock configuration through the whole gateway, over an engine in memory."""

from __future__ import annotations

import json

import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.principals import Grant
from dataplane.objects.store import ObjectStore
from s3gateway.app import S3Gateway
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.requests.gateway_client import GatewayClient

EARLY, LATE = "2098-01-01T00:00:00.000Z", "2099-01-01T00:00:00.000Z"
BYPASS = {"x-amz-bypass-governance-retention": "true"}


@pytest.fixture(autouse=True)
def locked(directory: MemoryDirectory) -> BucketRecord:
    return directory.add_bucket("locked", object_lock=True)


def retention(mode: str = "GOVERNANCE", until: str = EARLY) -> bytes:
    return f"<Retention><Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>".encode()


def configuration(rule: str = "", enabled: str = "Enabled") -> bytes:
    return (
        f"<ObjectLockConfiguration><ObjectLockEnabled>{enabled}</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    ).encode()


def default(period: str, mode: str = "GOVERNANCE") -> str:
    return f"<Rule><DefaultRetention><Mode>{mode}</Mode>{period}</DefaultRetention></Rule>"


# ---------------------------------------------------------------- retention


async def test_a_retention_is_put_and_read(client: GatewayClient) -> None:
    await client.put("/locked/key", b"x")
    absent = await client.get("/locked/key", "retention")
    assert (absent.status, absent.code) == (404, "NoSuchObjectLockConfiguration")
    assert (await client.put("/locked/key", retention(), query="retention")).status == 200
    reply = await client.get("/locked/key", "retention")
    assert reply.xml.tag == "Retention"
    assert (reply.xml.findtext("Mode"), reply.xml.findtext("RetainUntilDate")) == ("GOVERNANCE", EARLY)


async def test_what_is_read_can_be_repeated(client: GatewayClient) -> None:
    """Replies have milliseconds: a finer date is rounded up, so that its repetition does not shorten it."""
    await client.put("/locked/key", b"x")
    fine = "2098-01-01T00:00:00.000001+00:00"
    await client.put("/locked/key", retention("COMPLIANCE", fine), query="retention")
    shown = (await client.get("/locked/key", "retention")).xml.findtext("RetainUntilDate") or ""
    assert shown == "2098-01-01T00:00:00.001Z"
    assert (await client.put("/locked/key", retention("COMPLIANCE", shown), query="retention")).status == 200


async def test_the_bypass_needs_its_right(
    client: GatewayClient, directory: MemoryDirectory, gateway: S3Gateway
) -> None:
    """Asking for it without the right is as good as not asking."""
    version = (await client.put("/locked/key", b"x")).headers["x-amz-version-id"]
    await client.put("/locked/key", retention(until=LATE), query="retention")
    grants = (Grant("object:retention", "locked/*"), Grant("object:delete-version", "locked/*"))
    directory.add_app("AKIDPLAIN", "secret", grants=grants)
    plain = GatewayClient(gateway, "AKIDPLAIN", "secret")
    document = f"<Delete><Object><Key>key</Key><VersionId>{version}</VersionId></Object></Delete>".encode()
    for headers in ({}, BYPASS):
        for refused in (
            await plain.put("/locked/key", retention(), query="retention", headers=headers),
            await plain.put("/locked/key", b"<Retention/>", query="retention", headers=headers),
            await plain.delete("/locked/key", f"versionId={version}", headers=headers),
        ):
            assert (refused.status, refused.code) == (403, "AccessDenied")
        reply = await plain.post("/locked", "delete", document, headers=headers)
        assert reply.xml.findtext("Error/Code") == "AccessDenied"
    assert (await client.delete("/locked/key", f"versionId={version}")).code == "AccessDenied"
    directory.add_app("AKIDKEEPER", "secret", grants=(*grants, Grant("object:bypass-governance", "locked/k*")))
    keeper = GatewayClient(gateway, "AKIDKEEPER", "secret")
    assert (await keeper.put("/locked/key", retention(), query="retention", headers=BYPASS)).status == 200
    reply = await keeper.post("/locked", "delete", document, headers=BYPASS)
    assert reply.xml.findtext("Deleted/Key") == "key"


async def test_a_policy_has_a_say_in_the_bypass(client: GatewayClient) -> None:
    """It can take it from who has every grant; deleting as such stays allowed."""
    version = (await client.put("/locked/key", b"x")).headers["x-amz-version-id"]
    await client.put("/locked/key", retention(until=LATE), query="retention")
    rule = {"Effect": "Deny", "Principal": "*", "Action": "s3:BypassGovernanceRetention"}
    document = {"Version": "2012-10-17", "Statement": [{**rule, "Resource": "arn:aws:s3:::locked/*"}]}
    assert (await client.put("/locked", json.dumps(document).encode(), query="policy")).status == 204
    assert (await client.delete("/locked/key", f"versionId={version}", headers=BYPASS)).code == "AccessDenied"
    assert (await client.put("/locked/key", retention(), query="retention", headers=BYPASS)).code == "AccessDenied"
    assert (await client.delete("/locked", "policy")).status == 204
    assert (await client.delete("/locked/key", f"versionId={version}", headers=BYPASS)).status == 204


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"", "MissingRequestBodyError"),
        (b"<Other/>", "MalformedXML"),
        (b"<Retention><Mode>GOVERNANCE</Mode></Retention>", "MalformedXML"),
        (f"<Retention><RetainUntilDate>{LATE}</RetainUntilDate></Retention>".encode(), "MalformedXML"),
        (retention("governance"), "MalformedXML"),
        (retention(until="soon"), "MalformedXML"),
        (retention(until="9999-12-31T23:59:59.999999Z"), "MalformedXML"),
        (retention(until="2001-01-01T00:00:00Z"), "InvalidArgument"),
    ],
)
async def test_retentions_that_cannot_be(client: GatewayClient, body: bytes, code: str) -> None:
    await client.put("/locked/key", b"x")
    reply = await client.put("/locked/key", body, query="retention")
    assert (reply.status, reply.code) == (400, code)
    assert (await client.get("/locked/key", "retention")).code == "NoSuchObjectLockConfiguration"


# ---------------------------------------------------------------- legal hold


async def test_a_legal_hold_is_put_and_taken_off(client: GatewayClient) -> None:
    version = (await client.put("/locked/key", b"x")).headers["x-amz-version-id"]
    query = f"legal-hold&versionId={version}"
    absent = await client.get("/locked/key", query)
    assert (absent.status, absent.code) == (404, "NoSuchObjectLockConfiguration")
    for status in ("ON", "OFF"):
        document = f"<LegalHold><Status>{status}</Status></LegalHold>".encode()
        assert (await client.put("/locked/key", document, query=query)).status == 200
        assert (await client.get("/locked/key", query)).xml.findtext("Status") == status
        assert (await client.head("/locked/key")).headers["x-amz-object-lock-legal-hold"] == status


@pytest.mark.parametrize("body", [b"<Other/>", b"<LegalHold/>", b"<LegalHold><Status>on</Status></LegalHold>"])
async def test_legal_holds_that_cannot_be(client: GatewayClient, body: bytes) -> None:
    await client.put("/locked/key", b"x")
    assert (await client.put("/locked/key", body, query="legal-hold")).code == "MalformedXML"


async def test_a_legal_hold_needs_its_right(
    client: GatewayClient, directory: MemoryDirectory, gateway: S3Gateway
) -> None:
    await client.put("/locked/key", b"x")
    directory.add_app("AKIDPLAIN", "secret", grants=(Grant("object:write", "*"), Grant("object:delete", "*")))
    document = b"<LegalHold><Status>OFF</Status></LegalHold>"
    reply = await GatewayClient(gateway, "AKIDPLAIN", "secret").put("/locked/key", document, query="legal-hold")
    assert (reply.status, reply.code) == (403, "AccessDenied")


async def test_without_object_lock_there_are_no_locks(client: GatewayClient) -> None:
    await client.put("/data/key", b"x")
    hold = b"<LegalHold><Status>ON</Status></LegalHold>"
    for reply in (
        await client.get("/data/key", "retention"),
        await client.get("/data/key", "legal-hold"),
        await client.put("/data/key", retention(), query="retention"),
        await client.put("/data/key", hold, query="legal-hold"),
    ):
        assert (reply.status, reply.code) == (400, "InvalidRequest")
        assert reply.xml.findtext("Message") == "Bucket is missing Object Lock Configuration"


# ---------------------------------------------------------------- configuration


@pytest.mark.parametrize("period", ["<Days>30</Days>", "<Years>2</Years>"])
async def test_a_default_is_put_read_and_taken_away(client: GatewayClient, period: str) -> None:
    assert (await client.put("/locked", configuration(default(period)), query="object-lock")).status == 200
    body = (await client.get("/locked", "object-lock")).body
    assert default(period).encode() in body
    await client.put("/locked", configuration(), query="object-lock")
    body = (await client.get("/locked", "object-lock")).body
    assert b"<ObjectLockEnabled>Enabled</ObjectLockEnabled>" in body and b"Rule" not in body


async def test_it_is_enabled_later_where_versioning_is(
    client: GatewayClient, objects: ObjectStore, directory: MemoryDirectory, bucket: BucketRecord
) -> None:
    refused = await client.put("/data", configuration(), query="object-lock")
    assert (refused.status, refused.code) == (409, "InvalidBucketState")
    assert (await client.get("/data", "object-lock")).code == "ObjectLockConfigurationNotFoundError"
    await objects.set_versioning(bucket, Versioning.ENABLED)
    assert (await client.put("/data", configuration(), query="object-lock")).status == 200
    assert directory.buckets["data"].object_lock
    headers = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": EARLY}
    assert (await client.put("/data/key", b"x", headers=headers)).status == 200


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"<Other/>", "MalformedXML"),
        (configuration(enabled="Disabled"), "MalformedXML"),
        (b"<ObjectLockConfiguration/>", "MalformedXML"),
        (configuration("<Rule/>"), "MalformedXML"),
        (configuration(default("")), "MalformedXML"),
        (configuration(default("<Days>1</Days><Years>1</Years>")), "MalformedXML"),
        (configuration(default("<Days>many</Days>")), "MalformedXML"),
        (configuration(default("<Days>1</Days>", "governance")), "MalformedXML"),
        (configuration(default("<Days>0</Days>")), "InvalidRetentionPeriod"),
        (configuration(default("<Years>-1</Years>")), "InvalidRetentionPeriod"),
        (configuration(default("<Days>36501</Days>")), "InvalidArgument"),
        (configuration(default("<Years>101</Years>")), "InvalidArgument"),
    ],
)
async def test_configurations_that_cannot_be(client: GatewayClient, body: bytes, code: str) -> None:
    reply = await client.put("/locked", body, query="object-lock")
    assert (reply.status, reply.code) == (400, code)
