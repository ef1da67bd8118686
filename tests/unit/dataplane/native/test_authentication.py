"""Who a call of the native API comes from, and with which grants."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from anvil.s3.signature import native_signature
from dataplane.access.policy.identity import IdentityPolicies, parse_identity_policy
from dataplane.access.tokens import issue_token
from dataplane.contracts.identity import Session
from dataplane.contracts.principals import Credential, Grant
from dataplane.errors import AccessDenied, ExpiredToken, InvalidCredential, InvalidToken
from dataplane.native.authentication import CallAuthenticator
from tests.support.doubles.memory_directory import MemoryDirectory

SECRET = "a secret of more than thirty-two bytes"
NOW = datetime(2026, 5, 24, 12, 0, tzinfo=UTC)
READ, WRITE = Grant("relation:read", "folder"), Grant("relation:write", "*")


class StoppedClock:
    def now(self) -> datetime:
        return NOW

    def monotonic(self) -> float:
        return 0.0


class Call:
    def __init__(self, *metadata: tuple[str, Any]) -> None:
        self._metadata = metadata

    def invocation_metadata(self) -> Any:
        return self._metadata


@pytest.fixture
def directory() -> MemoryDirectory:
    directory = MemoryDirectory()
    directory.add_app("AKID", "s3/cr+t", grants=(READ, WRITE))
    return directory


@pytest.fixture
def callers(directory: MemoryDirectory) -> CallAuthenticator:
    return CallAuthenticator(directory, SECRET, StoppedClock())


async def test_a_credential(callers: CallAuthenticator) -> None:
    call = Call(("authorization", "Bearer AKID:s3/cr+t"))
    assert (await callers.require_relations(call, [("relation:read", "folder")])).grants == (READ, WRITE)
    with pytest.raises(AccessDenied, match="relation:read on 'document'"):
        await callers.require_relations(call, [("relation:read", "document")])


async def test_a_signature_stands_in_for_the_secret_for_fifteen_minutes(callers: CallAuthenticator) -> None:
    def signed(secret: str, seconds: int, scopes: list[str] | None = None) -> Call:
        signature = native_signature("AKID", secret, int(NOW.timestamp()) + seconds, scopes)
        return Call(("authorization", f"Bearer AKID:{signature}"))

    for seconds in (-900, 900):
        assert (await callers.principal(signed("s3/cr+t", seconds))).grants == (READ, WRITE)
    for seconds in (-901, 901):
        with pytest.raises(InvalidToken, match="901 seconds"):
            await callers.principal(signed("s3/cr+t", seconds))
    for call in (signed("wrong", 0), signed("s3/cr+t", 0, [])):
        with pytest.raises(InvalidCredential):
            await callers.principal(call)
    with pytest.raises(InvalidCredential):  # The Iceberg catalog issues its tokens this way.
        await callers.credential("AKID", native_signature("AKID", "s3/cr+t", int(NOW.timestamp())))


async def test_a_token_has_the_grants_that_it_was_made_for_and_that_the_app_still_has(
    callers: CallAuthenticator, directory: MemoryDirectory
) -> None:
    token = issue_token(SECRET, directory.credentials["AKID"].principal, (READ,), now=NOW, token_id="id")
    call = Call(("authorization", f"bearer {token}"))
    assert (await callers.principal(call)).grants == (READ,)
    directory.add_app("AKID", "s3/cr+t", grants=(WRITE,))
    with pytest.raises(InvalidToken, match="gone or disabled"):
        await callers.principal(call)  # another app has the key now
    del directory.credentials["AKID"]
    with pytest.raises(InvalidToken, match="gone or disabled"):
        await callers.principal(call)


def add_session(directory: MemoryDirectory, expires_at: datetime, policy: str = "") -> Call:
    """A call with a temporary credential of the app, whose session policy may be narrower."""
    behind = directory.credentials["AKID"].principal
    policies = IdentityPolicies(limits=(parse_identity_policy(policy),)) if policy else None
    session = Session("ann", 0, int(expires_at.timestamp()))
    principal = replace(behind, access_key="TEMP", session=session, policies=policies)
    directory.sessions["token"] = Credential("TEMP", "temporary", principal)
    return Call(("authorization", "Bearer TEMP:temporary"), ("x-amz-security-token", "token"))


async def test_a_temporary_credential_until_it_expires(callers: CallAuthenticator, directory: MemoryDirectory) -> None:
    call = add_session(directory, NOW + timedelta(seconds=1))
    await callers.require_relations(call, [("relation:read", "folder")])
    with pytest.raises(InvalidCredential):  # it is none without its token
        await callers.principal(Call(("authorization", "Bearer TEMP:temporary")))
    with pytest.raises(ExpiredToken):
        await callers.principal(add_session(directory, NOW))


async def test_a_session_policy_limits_relationships_too(
    callers: CallAuthenticator, directory: MemoryDirectory
) -> None:
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    call = add_session(directory, NOW + timedelta(hours=1), policy)
    with pytest.raises(AccessDenied):
        await callers.require_relations(call, [("relation:read", "folder")])


async def test_a_call_says_where_it_comes_from(callers: CallAuthenticator) -> None:
    said = (
        ("anvil-client-address", "203.0.113.9"),
        ("anvil-client-agent", "grpc-go"),
        ("x-forwarded-for", "192.0.2.1"),
    )
    caller = await callers.caller(Call(("authorization", "Bearer AKID:s3/cr+t"), *said))
    assert (caller.address, caller.scheme) == ("203.0.113.9", "http")
    assert caller.headers == {b"user-agent": b"grpc-go", b"x-forwarded-for": b"192.0.2.1"}


@pytest.mark.parametrize("bearer", ["AKID:wrong", "NOBODY:s3/cr+t", "AKID:", ":", "AKID:" + "x" * 300])
async def test_a_wrong_credential(callers: CallAuthenticator, bearer: str) -> None:
    with pytest.raises(InvalidCredential):
        await callers.principal(Call(("authorization", f"Bearer {bearer}")))


@pytest.mark.parametrize("metadata", [(), (("authorization", "Basic AKID"),), (("authorization", "Bearer a.b.c"),)])
async def test_no_token(callers: CallAuthenticator, metadata: tuple[tuple[str, str], ...]) -> None:
    with pytest.raises(InvalidToken):
        await callers.principal(Call(*metadata))


def with_policies(directory: MemoryDirectory, own: dict[str, str], boundary: dict[str, str] | None = None) -> Call:
    """Give the app an IAM policy of one statement on all resources, and perhaps a boundary."""
    own_policy, *limits = (
        parse_identity_policy(json.dumps({"Version": "2012-10-17", "Statement": {"Resource": "*", **each}}))
        for each in (own, boundary)
        if each is not None
    )
    credential = directory.credentials["AKID"]
    principal = replace(credential.principal, policies=IdentityPolicies(own_policy, tuple(limits)))
    directory.credentials["AKID"] = replace(credential, principal=principal)
    return Call(("authorization", "Bearer AKID:s3/cr+t"))


@pytest.mark.parametrize(
    ("own", "boundary", "reason"),
    [
        ({"Effect": "Deny", "Action": "*"}, None, "denies it"),
        ({"Effect": "Deny", "Action": "relation:read"}, None, "denies it"),
        ({"Effect": "Allow", "Action": "*"}, {"Effect": "Allow", "Action": "s3:*"}, "boundary"),
    ],
)
async def test_iam_policies_limit_the_grants_for_relationships(
    callers: CallAuthenticator,
    directory: MemoryDirectory,
    own: dict[str, str],
    boundary: dict[str, str] | None,
    reason: str,
) -> None:
    call = with_policies(directory, own, boundary)
    token = issue_token(SECRET, directory.credentials["AKID"].principal, (READ,), now=NOW, token_id="id")
    for each in (call, Call(("authorization", f"Bearer {token}"))):
        with pytest.raises(AccessDenied, match=reason):
            await callers.require_relations(each, [("relation:read", "folder")])


async def test_a_policy_allows_a_token_nothing_beyond_its_scopes(
    callers: CallAuthenticator, directory: MemoryDirectory
) -> None:
    await callers.require_relations(
        with_policies(directory, {"Effect": "Allow", "Action": "*"}), [("relation:read", "*")]
    )
    token = issue_token(SECRET, directory.credentials["AKID"].principal, (READ,), now=NOW, token_id="id")
    call = Call(("authorization", f"Bearer {token}"))
    await callers.require_relations(call, [("relation:read", "folder")])
    with pytest.raises(AccessDenied):
        await callers.require_relations(call, [("relation:read", "*")])
