"""Issues and verifies access tokens for the native API, and narrows their scopes to an app's grants.

A token is an HS256 JWT that carries the permissions granted when it was issued. Code that accepts a token intersects
them with the app's current grants (`intersect_grants`), so that revocation takes effect immediately.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import jwt

from dataplane.access.actions import CHOICES, WILDCARD
from dataplane.access.grants import action_is_known, intersect
from dataplane.contracts.principals import Grant, Principal
from dataplane.errors import AccessDenied, InvalidArgument, InvalidToken

LIFETIME_SECONDS = 3600
ALGORITHM = "HS256"
SCOPE_SEPARATOR = "|"
"""The separator between a scope's action and resource. It can occur in resources but never in actions."""
MAX_SCOPES = 256
MAX_SCOPE_CHARACTERS = 1200
"""The maximum length of a scope, enough for an action, a bucket name and the longest key."""
MAX_TOKEN_BYTES = 8 * 1024
"""The maximum size of a token, which must fit within the size limit for request headers."""


@dataclass(frozen=True, slots=True)
class AccessToken:
    """The verified claims of a token."""

    id: str
    app_id: int
    tenant_id: int
    scopes: tuple[Grant, ...]
    expires_epoch_seconds: int
    access_key: str = ""
    """The access key that the token was issued for.

    It is empty in tokens from older nodes, where no call accepted tokens yet.
    """
    credential_id: int = 0
    """The ID of that credential, because an access key can be deleted and chosen again. Older nodes omit it."""
    secret_version: int = 0
    """The version of that credential's secret. Older nodes omit it."""


def write_scope(grant: Grant) -> str:
    return f"{grant.action}{SCOPE_SEPARATOR}{grant.resource}"


def parse_scope(scope: str) -> Grant:
    action, separator, resource = scope.partition(SCOPE_SEPARATOR)
    if not separator or not resource or len(scope) > MAX_SCOPE_CHARACTERS:
        raise InvalidArgument("scope", scope[:100], "a scope is written action|resource")
    if not action_is_known(action):
        raise InvalidArgument("scope", scope[:100], f"there is no action {action!r}; choose one of {CHOICES}")
    return Grant(action, resource)


def granted_scopes(held: Sequence[Grant], wanted: Sequence[str]) -> tuple[Grant, ...]:
    """Return the parts of the requested scopes that the held grants allow. An empty list or `["*"]` requests all
    grants.

    Raises `AccessDenied` if nothing remains, and `InvalidArgument` for an invalid scope.
    """
    if len(wanted) > MAX_SCOPES:
        raise InvalidArgument("scopes", len(wanted), f"at most {MAX_SCOPES} are allowed")
    everything = not wanted or list(wanted) == [WILDCARD]
    allowed = tuple(held) if everything else intersect_grants([parse_scope(scope) for scope in wanted], held)
    if not allowed:
        raise AccessDenied("None of the scopes asked for is granted to this app.")
    return allowed


def intersect_grants(wanted: Sequence[Grant], held: Sequence[Grant]) -> tuple[Grant, ...]:
    """Return the intersections of the wanted and the held grants, without duplicates."""
    both = (intersect(one, other) for one in wanted for other in held)
    return tuple(dict.fromkeys(grant for grant in both if grant is not None))


def issue_token(secret: str, principal: Principal, scopes: Sequence[Grant], *, now: datetime, token_id: str) -> str:
    """Create a signed access token. Raises `InvalidArgument` if the scopes make it too large."""
    issued = int(now.timestamp())
    claims = {
        "sub": str(principal.app_id),
        "tenant_id": principal.tenant_id,
        "scopes": [write_scope(grant) for grant in scopes],
        "iat": issued,
        "exp": issued + LIFETIME_SECONDS,
        "jti": token_id,
        "key": principal.access_key,
        **({"key_id": principal.credential_id} if principal.credential_id else {}),
        **({"key_version": principal.secret_version} if principal.secret_version else {}),
    }
    token = jwt.encode(claims, jwt.Key.from_secret(secret, ALGORITHM))
    if len(token) > MAX_TOKEN_BYTES:
        reason = f"the token would have {len(token)} bytes, at most {MAX_TOKEN_BYTES}: ask for the scopes you need"
        raise InvalidArgument("scopes", len(scopes), reason)
    return token


def verify_token(secret: str, token: str, *, now: datetime) -> AccessToken:
    """Verify a token's signature, expiry and structure, and return its claims.

    Raises `InvalidToken`. This does not check that the app and its grants still exist.
    """
    if len(token) > MAX_TOKEN_BYTES:
        raise InvalidToken(f"it has {len(token)} bytes, at most {MAX_TOKEN_BYTES} are allowed")
    try:
        claims: dict[str, Any] = jwt.decode(
            token,
            jwt.Key.from_secret(secret, ALGORITHM),
            options={"require": ["sub", "exp", "iat", "jti"], "verify_exp": False, "verify_iat": False},
        )
    except jwt.InvalidTokenError as error:
        raise InvalidToken("it is not a token of this store") from error
    try:
        verified = AccessToken(
            id=str(claims["jti"]),
            app_id=int(claims["sub"]),
            tenant_id=int(claims["tenant_id"]),
            scopes=tuple(parse_scope(scope) for scope in claims["scopes"]),
            expires_epoch_seconds=int(claims["exp"]),
            access_key=str(claims.get("key", "")),
            credential_id=int(claims.get("key_id", 0)),
            secret_version=int(claims.get("key_version", 0)),
        )
    except (KeyError, TypeError, ValueError, OverflowError, AttributeError, InvalidArgument) as error:
        raise InvalidToken("its claims are not those of a token of this store") from error
    if verified.expires_epoch_seconds <= now.timestamp():
        raise InvalidToken("it has expired; get a new one")
    return verified
