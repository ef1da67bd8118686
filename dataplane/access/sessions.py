"""Encodes temporary credentials as encrypted, self-contained session tokens that any worker can read.

No server-side state is stored. A session ends when its role or the identity that obtained it does.
"""

from __future__ import annotations

import base64
import json
import zlib
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field, fields, replace
from typing import Any, Final

from dataplane.access.policy.identity import IdentityPolicies, merge_policies, read_stored_policy
from dataplane.contracts.identity import PrincipalKind, Session, SessionSource
from dataplane.contracts.principals import Credential, Principal
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import AccessDenied, EncryptionKeyMissing, InvalidToken, QuotaExceeded
from dataplane.runtime.url_safe_base64 import decode_url_safe

MAX_TOKEN_CHARACTERS: Final = 6 * 1024
"""The maximum length of a token, which must fit within the size limit for request headers."""
_MAX_PLAIN_BYTES: Final = 128 * 1024
_CONTEXT: Final = "session-token"


@dataclass(frozen=True, slots=True)
class SessionClaims:
    access_key: str
    secret_key: str = field(repr=False)
    kind: PrincipalKind
    """The kind of principal that uses the session."""
    behind: str
    """The parent of the session: a role ID for an assumed role, otherwise an access key."""
    session: Session
    policies: tuple[str, ...] | None = None
    """The session policies, which together limit its permissions, or None for no limit."""
    tags: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    console_user: str = ""
    """The issuing console user, with their role and tenant at the time. The session ends if any of these changes."""
    app_id: int = 0
    """The parent app of a member's session. `behind` is then empty, so earlier releases reject the session."""
    credential_id: int = 0
    """The ID of the parent credential, because another app can take its access key. Earlier releases omit it."""
    tenant_id: int = 0
    """The tenant of an administrator who acts as no app. `behind` is then empty, as for a member."""


def seal_claims(key_ring: KeyRing, claims: SessionClaims) -> str:
    """Encrypt claims into a session token. Raises `QuotaExceeded` if the policies and tags make it too long."""
    session = claims.session
    plain = json.dumps(
        {
            "a": claims.access_key,
            "s": claims.secret_key,
            "k": claims.kind.value,
            "b": claims.behind,
            "n": session.name,
            "i": session.issued_epoch_seconds,
            "e": session.expires_epoch_seconds,
            "p": claims.policies,
            "t": dict(claims.tags),
            "d": session.source_identity,
            "r": session.transitive_tags,
            **({"u": claims.console_user} if claims.console_user else {}),
            **({"m": claims.app_id} if claims.app_id else {}),
            **({"c": claims.credential_id} if claims.credential_id else {}),
            **({"w": claims.tenant_id} if claims.tenant_id else {}),
            **({"o": source} if (source := write_source(session.source)) else {}),
        },
        separators=(",", ":"),
    )
    key_id, sealed = key_ring.seal(zlib.compress(plain.encode()), _CONTEXT)
    name = key_id.encode()
    token = base64.urlsafe_b64encode(bytes([len(name)]) + name + sealed).decode()
    if len(token) > MAX_TOKEN_CHARACTERS:
        raise QuotaExceeded("The packed size of session policies and tags", MAX_TOKEN_CHARACTERS)
    return token


def open_claims(key_ring: KeyRing, token: str) -> SessionClaims:
    """Decrypt a session token without checking its expiry. Raises `InvalidToken`."""
    if len(token) > MAX_TOKEN_CHARACTERS:
        raise InvalidToken(f"it has {len(token)} characters, at most {MAX_TOKEN_CHARACTERS} are allowed")
    try:
        packed = decode_url_safe(token)
        boundary = 1 + packed[0]
        opened = key_ring.open(packed[1:boundary].decode(), packed[boundary:], _CONTEXT)
    except ValueError, IndexError, DecryptionError, EncryptionKeyMissing:
        raise InvalidToken("it was not issued by this store") from None
    payload: dict[str, Any] = json.loads(zlib.decompressobj().decompress(opened, _MAX_PLAIN_BYTES))
    return SessionClaims(
        access_key=payload["a"],
        secret_key=payload["s"],
        kind=PrincipalKind(payload["k"]),
        behind=payload["b"],
        # Earlier releases omit the last three fields, and ignore them when reading.
        session=Session(
            payload["n"],
            payload["i"],
            payload["e"],
            payload.get("d", ""),
            tuple(payload.get("r", ())),
            source=read_source(payload.get("o", {})),
        ),
        policies=None if payload["p"] is None else tuple(payload["p"]),
        tags={key: tuple(values) for key, values in payload["t"].items()},
        console_user=payload.get("u", ""),
        app_id=payload.get("m", 0),
        credential_id=payload.get("c", 0),
        tenant_id=payload.get("w", 0),
    )


def write_source(source: SessionSource) -> dict[str, Any]:
    return {name: value for name, value in asdict(source).items() if value}


def read_source(stored: Mapping[str, Any]) -> SessionSource:
    return SessionSource(**{each.name: stored[each.name] for each in fields(SessionSource) if each.name in stored})


def source_of(caller: Principal) -> SessionSource:
    """Return the source of the sessions that this caller obtains."""
    if caller.session is not None:
        return caller.session.source
    return SessionSource(caller.app_id, caller.access_key, caller.credential_id, caller.secret_version)


def session_credential(claims: SessionClaims, parent: Principal) -> Credential:
    """Build a session's credential from its claims and `parent`, the current state of its parent role or app."""
    session = replace(claims.session, policies=claims.policies, tags=claims.tags, console_user=claims.console_user)
    if claims.kind is not PrincipalKind.ROLE:  # Tokens of the console and of earlier releases name only the parent.
        source = replace(
            source_of(parent),
            administrator_id=session.source.administrator_id,
            administrator_secret_version=session.source.administrator_secret_version,
        )
        session = replace(session, source=source)
    principal = replace(within_session(parent, session), access_key=claims.access_key, kind=claims.kind)
    return Credential(claims.access_key, claims.secret_key, principal)


def within_session(identity: Principal, session: Session) -> Principal:
    """Return an app or a role as limited by the session's policies, and with the session's tags."""
    policies = identity.policies if session.policies is None else limited_policies(identity, session.policies)
    return replace(identity, session=session, policies=policies, tags={**identity.tags, **session.tags})


def limited_policies(identity: Principal, texts: Iterable[str]) -> IdentityPolicies:
    """Return the identity's policies, limited to what the given policies allow together."""
    own = identity.policies if isinstance(identity.policies, IdentityPolicies) else IdentityPolicies()
    return own.limited(merge_policies(map(read_stored_policy, texts)))


def require_unlimited(principal: Principal, *, aws_api: bool = False) -> None:
    """Raise `AccessDenied` for a limited key or session, which could escape its limit by changing identities.

    In IAM and STS (`aws_api`), sessions of roles, federated users and members may do what their policy allows, as
    at AWS.
    """
    account, session = principal.service_account, principal.session
    is_limited_key = account is not None and (account.has_policy or account.expires_epoch_seconds is not None)
    is_limited_session = (
        session is not None
        and session.policies is not None
        and not (aws_api and (principal.kind is not PrincipalKind.USER or session.console_user))
    )
    if is_limited_key or is_limited_session:
        raise AccessDenied(
            "Access Denied. A service account with a policy or expiry, or a session with a policy, cannot change "
            "identities or assume roles. Use a key without these limits."
        )
