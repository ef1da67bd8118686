"""Tokens: listings, the native API, watches; forged ones are refused, real ones come back."""

from __future__ import annotations

import base64
import json
import zlib
from datetime import UTC, datetime

import jwt

from anvil_durability.cluster.membership import ClusterError
from anvil_durability.cluster.tokens import JoinToken, parse_token
from dataplane.access.tokens import MAX_TOKEN_BYTES, issue_token, parse_scope, verify_token, write_scope
from dataplane.contracts.principals import Grant, Principal
from dataplane.errors import InvalidArgument, InvalidContinuationToken, InvalidToken
from dataplane.metadata.journal.change_order import ChangePosition
from dataplane.watch.errors import WatchTokenInvalid
from dataplane.watch.token import WatchTokenSigner
from s3gateway.shapes.listing_tokens import BUCKETS, OBJECTS, decode_token, encode_token
from tests.fuzz.source import Source
from tests.fuzz.target import Target

WATCH_TOKENS = WatchTokenSigner("fuzz")
SECRET = "fuzz-secret-of-the-access-tokens-0123456789abcdef"
NOW = datetime(2026, 11, 20, 7, 0, tzinfo=UTC)
PRINCIPAL = Principal(1, "acme", 7, "app", "AKID", (Grant("*", "*"),))


def run_listing_token(data: bytes) -> None:
    source = Source(data)
    kind = source.choose((OBJECTS, BUCKETS))
    text = source.rest().decode("utf-8", "replace")
    try:
        after = decode_token(kind, text)
    except InvalidContinuationToken:
        after = text[:300].replace("\x00", "")
    assert "\x00" not in after, "a position that no database can compare"
    assert decode_token(kind, encode_token(kind, after)) == after


def run_join_token(data: bytes) -> None:
    """Parse arbitrary text, or arbitrary content with a correct checksum."""
    source = Source(data)
    has_checksum, content = source.flag(), source.rest()
    if has_checksum:
        content = b"anvil1-" + base64.urlsafe_b64encode(content + zlib.crc32(content).to_bytes(4)).rstrip(b"=")
    try:
        token = parse_token(content.decode("utf-8", "replace"))
    except ClusterError:
        return
    assert (len(token.fingerprint), len(token.secret)) == (32, 16)
    assert all(host.encode("idna") and 0 < port < 65536 for host, port in token.endpoints)
    assert parse_token(token.encode()) == token


def _join_token_seeds() -> list[bytes]:
    token = JoinToken(bytes(32), bytes(16), (("10.0.0.1", 7444),))
    return [b"\x00" + token.encode().encode(), b"\x01" + bytes(48) + b"10.0.0.1:7444,[fd00::1]:1,a.example:65535"]


def run_token(data: bytes) -> None:
    """A token as sent, or claims that are signed: a wrong shape is a refusal as a wrong signature is."""
    source = Source(data)
    signed = source.flag()
    body = source.rest()
    token = _signed(body) if signed else body.decode("utf-8", "replace")
    if token is None:
        return
    try:
        verified = verify_token(SECRET, token, now=NOW)
    except InvalidToken as error:
        assert SECRET not in str(error)
        return
    assert signed or token in _real_tokens(), "a forged token was taken"
    assert len(token) <= MAX_TOKEN_BYTES
    assert verified.expires_epoch_seconds > NOW.timestamp()
    for scope in verified.scopes:
        assert parse_scope(write_scope(scope)) == scope


def _signed(body: bytes) -> str | None:
    try:
        claims = json.loads(body)
        return jwt.encode(claims, jwt.Key.from_secret(SECRET)) if isinstance(claims, dict) else None
    except ValueError, TypeError, RecursionError:
        return None


def _real_tokens() -> list[str]:
    scopes = [Grant("object.read", "bucket/*"), Grant("*", "*")]
    return [issue_token(SECRET, PRINCIPAL, scopes, now=NOW, token_id="id-1")]


def run_scope(data: bytes) -> None:
    try:
        grant = parse_scope(data.decode("utf-8", "replace"))
    except InvalidArgument:
        return
    assert parse_scope(write_scope(grant)) == grant


def run_watch_token(data: bytes) -> None:
    """One tenant's token opens nothing of another's, and a changed one opens nothing."""
    source = Source(data)
    number, xid = source.integer(8) >> 1, source.integer(8) >> 1
    place = ChangePosition(number, xid, NOW)
    real = WATCH_TOKENS.write("epoch", place, tenant_id=1, bucket_id=2)
    assert WATCH_TOKENS.read(real, "epoch", tenant_id=1, bucket_id=2) == place
    assert WATCH_TOKENS.read(real, "another", tenant_id=1, bucket_id=2) is None
    text = source.rest().decode("utf-8", "replace")
    for token, tenant_id, bucket_id in ((text, 1, 2), (real, 2, 2), (real, 1, 3), (real, 12, 0), (text + real, 1, 2)):
        if (token, tenant_id, bucket_id) == (real, 1, 2):
            continue
        try:
            WATCH_TOKENS.read(token, "epoch", tenant_id=tenant_id, bucket_id=bucket_id)
        except WatchTokenInvalid:
            continue
        raise AssertionError(f"a token was taken that was not given out for this bucket: {token!r}")


def _token_seeds() -> list[bytes]:
    [real] = _real_tokens()
    claims = jwt.decode(real, options={"verify_signature": False})
    none = jwt.encode(claims, None, algorithm="none")
    return [
        b"\x00" + real.encode(),
        b"\x00" + none.encode(),
        b"\x00" + jwt.encode(claims, jwt.Key.from_secret("x" * 64, "HS512")).encode(),
        b"\x01" + json.dumps(claims).encode(),
        b"\x01" + json.dumps(claims | {"scopes": "object.read|x", "sub": "9" * 30}).encode(),
    ]


def _watch_token_seeds() -> list[bytes]:
    real = WATCH_TOKENS.write("epoch", ChangePosition(1, 1, NOW), tenant_id=1, bucket_id=3)
    return [bytes(16) + real.encode(), bytes(16) + real.encode() + b"=", b"\xff" * 16]


TARGETS = (
    Target(
        "listing_token",
        run_listing_token,
        lambda: [b"\x00" + encode_token(OBJECTS, "a/b").encode(), b"\x01" + encode_token(BUCKETS, "é" * 9).encode()],
        (b"==", b"-_"),
    ),
    Target(
        "access_token",
        run_token,
        _token_seeds,
        (b'"sub":', b'"exp":', b'"scopes":', b"eyJhbGciOiJub25lIn0", b".", b"1e400", b"-1", b"null", b"Infinity"),
    ),
    Target("join_token", run_join_token, _join_token_seeds, (b"anvil1-", b",", b":", b"[", b"]", b"%", b"..")),
    Target("watch_token", run_watch_token, _watch_token_seeds, (b"=", b"-_", b"\x00")),
    Target("scope", run_scope, lambda: [b"object.read|bucket/*", b"*|*", b"a|b|c"], (b"|", b"object.", b"*")),
)
