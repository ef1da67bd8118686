"""Authenticates callers of the native API by access token or credential, and loads their current grants.

The accepted metadata is:

    authorization: Bearer TOKEN                      a token from anvil.v1.AuthService, scoped and valid for an hour
    authorization: Bearer CLIENT_ID:CLIENT_SECRET    a credential, for programs that use one static key
    authorization: Bearer CLIENT_ID:SIGNATURE        the same without revealing the secret; see `native_signature`
    x-amz-security-token: TOKEN                      also required if STS issued the credential
"""

from __future__ import annotations

import hmac
import re
import secrets
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, Final, NamedTuple

from anvil.s3.signature import NATIVE_ALGORITHM, native_signature
from dataplane.access.decide import decide_relation
from dataplane.access.policy.patterns import ConditionLookup, UnresolvedCondition
from dataplane.access.token_scopes import restrict_to_scopes
from dataplane.access.tokens import AccessToken, intersect_grants, verify_token
from dataplane.contracts.principals import Credential, Principal
from dataplane.errors import AccessDenied, ExpiredToken, InvalidCredential, InvalidToken
from dataplane.native import client_metadata as client
from dataplane.native.authorizer import NativeCaller
from dataplane.native.interceptors.metering import usage_of_call
from dataplane.native.interceptors.request_id import request_id
from dataplane.ports import Directory
from dataplane.runtime.clock import Clock
from dataplane.telemetry.current_client import current_client

MAX_CREDENTIAL_CHARACTERS = 256
"""The maximum accepted length of a client id or secret. All issued ones are shorter."""
MAX_SIGNATURE_SKEW_SECONDS: Final = 900
"""The maximum difference between a signature's time and the node's, as in S3."""
_SIGNATURE: Final = re.compile(rf"{NATIVE_ALGORITHM}\.([0-9]{{1,12}})\.[0-9a-f]{{64}}")
_SCHEME = "bearer "
_SESSION_TOKEN: Final = "x-amz-security-token"  # noqa: S105

_PROXY_HEADERS: Final = ("x-forwarded-for", "x-forwarded-proto", "forwarded")
_CACHE_KEY: Final = "what callers say of themselves"


class _CallMetadata(NamedTuple):
    """The unverified credentials and origin from a call's metadata."""

    bearer: str
    """The bearer token or credential, or an empty string if there is none."""
    session_token: str
    address: str
    scheme: str
    headers: Mapping[bytes, bytes]
    tls_version: str
    needs_tls: bool


def _unknown_values(_caller: NativeCaller) -> ConditionLookup:
    return lambda _key: UnresolvedCondition.UNKNOWN


class CallAuthenticator:
    def __init__(
        self,
        directory: Directory,
        jwt_secret: str,
        clock: Clock,
        condition_values: Callable[[NativeCaller], ConditionLookup] = _unknown_values,
        client_address: Callable[[str, Mapping[bytes, bytes]], str] = lambda peer, _headers: peer,
    ) -> None:
        """Create the authenticator.

        Without `condition_values`, a conditional Deny always applies and a conditional Allow never does.
        """
        self._condition_values = condition_values
        self._client_address = client_address
        self._directory = directory
        self._jwt_secret = jwt_secret
        self._clock = clock

    def set_current_client(self, context: Any) -> _CallMetadata:
        """Make the call's client known to the audit trail, and return the call's metadata."""
        parsed = _call_metadata(context)
        current_client.set(partial(self._client_address, parsed.address, parsed.headers))
        return parsed

    async def caller(self, context: Any) -> NativeCaller:
        """Authenticate a call and return its principal and origin. Raises the same errors as `principal`."""
        parsed = self.set_current_client(context)
        principal = usage_of_call().caller = await self.holder(parsed.bearer, parsed.session_token)
        return NativeCaller(
            principal,
            parsed.address,
            parsed.scheme,
            parsed.headers,
            request_id.get(),
            parsed.tls_version,
            (parsed.bearer, parsed.session_token),
            parsed.needs_tls,
        )

    async def principal(self, context: Any) -> Principal:
        """Authenticate a call and return its principal.

        Raises `InvalidToken`, `InvalidCredential` or `ExpiredToken`.
        """
        parsed = self.set_current_client(context)
        principal = usage_of_call().caller = await self.holder(parsed.bearer, parsed.session_token)
        return principal

    async def require_relations(self, context: Any, rights: Iterable[tuple[str, str]]) -> Principal:
        """Return the caller if it has all `rights`, each an action of the family `relation:` and an object type.

        Raises `AccessDenied`, and what `principal` raises.
        """
        caller = await self.caller(context)
        principal, values = caller.principal, self._condition_values(caller)
        for action, object_type in rights:
            decision = decide_relation(principal, action, object_type, values)
            if decision.reason.is_denial:
                raise AccessDenied(f"{principal.actor} is denied {action} because {decision.reason.value}.")
            if not decision.allowed:
                raise AccessDenied(f"{principal.actor} has no grant for {action} on {object_type!r}.")
        return principal

    async def holder(self, bearer: str, session_token: str) -> Principal:
        """Return the principal of a call with this metadata. Raises the same errors as `principal`."""
        if not bearer:
            raise InvalidToken("there is none; send the metadata `authorization: Bearer TOKEN`")
        if ":" in bearer:
            client_id, client_secret = bearer.split(":", 1)
            credential = await self.credential(client_id, client_secret, session_token, sign=native_signature)
            return credential.principal
        token, principal = await self.token_holder(bearer)
        return restrict_to_scopes(principal, intersect_grants(token.scopes, principal.grants))

    async def token_holder(self, bearer: str) -> tuple[AccessToken, Principal]:
        """Verify a token, and return it with its holder, whose rights are not yet restricted to the token's scopes."""
        token = verify_token(self._jwt_secret, bearer, now=self._clock.now())
        if not token.access_key:
            raise InvalidToken("it is of an older version; get a new one")
        credential = await self._directory.credential(token.access_key)
        if (
            credential is None
            or credential.principal.app_id != token.app_id
            or token.credential_id not in (0, credential.principal.credential_id)
        ):
            raise InvalidToken("the credential that it was made with is gone or disabled")
        if token.secret_version not in (0, credential.principal.secret_version):
            raise InvalidToken("the secret of its credential was reset; get a new one")
        return token, credential.principal

    async def credential(
        self,
        client_id: str,
        client_secret: str,
        session_token: str = "",
        *,
        sign: Callable[[str, str, int], str] | None = None,
    ) -> Credential:
        """Verify a client id and secret and return the credential.

        With `sign`, which computes the signature for this kind of call, a signature can stand in for the secret.
        Raises `InvalidCredential`, `InvalidToken` or `ExpiredToken`.
        """
        if max(len(client_id), len(client_secret)) > MAX_CREDENTIAL_CHARACTERS:
            raise InvalidCredential(client_id[:MAX_CREDENTIAL_CHARACTERS])
        if session_token:
            credential = await self._directory.session(client_id, session_token)
        else:
            credential = await self._directory.credential(client_id)
        # An unknown id is compared with a random secret, so that timing does not reveal whether it exists.
        expected = secrets.token_hex() if credential is None else credential.secret_key
        signature = _SIGNATURE.fullmatch(client_secret) if sign else None
        if sign and signature:
            expected = sign(client_id, expected, int(signature[1]))
        if not hmac.compare_digest(expected.encode(), client_secret.encode()) or credential is None:
            raise InvalidCredential(client_id)
        if signature and (skew := abs(self._clock.now().timestamp() - int(signature[1]))) > MAX_SIGNATURE_SKEW_SECONDS:
            raise InvalidToken(
                f"its time differs from the node's by {skew:.0f} seconds, and {MAX_SIGNATURE_SKEW_SECONDS} are "
                "allowed; correct the client's clock"
            )
        session = credential.principal.session
        if session is not None and self._clock.now().timestamp() >= session.expires_epoch_seconds:
            raise ExpiredToken
        return credential


def _call_metadata(context: Any) -> _CallMetadata:
    """Parse a call's metadata. Anvil's own server caches the result for later calls with identical metadata."""
    cache: dict[str, Any] = getattr(context, "kept", {})
    if _CACHE_KEY not in cache:
        cache[_CACHE_KEY] = _parse_metadata(context.invocation_metadata() or ())
    parsed: _CallMetadata = cache[_CACHE_KEY]
    return parsed


def _parse_metadata(metadata: Iterable[tuple[str, str | bytes]]) -> _CallMetadata:
    bearer = session_token = ""
    parsed: dict[str, str] = {}
    for name, value in metadata:
        if not isinstance(value, str):
            continue
        parsed[name] = value
        if name == "authorization" and not bearer and value[: len(_SCHEME)].lower() == _SCHEME:
            bearer = value[len(_SCHEME) :].strip()
        elif name == _SESSION_TOKEN and not session_token:
            session_token = value.strip()
    headers = {name.encode(): parsed[name].encode() for name in _PROXY_HEADERS if name in parsed}
    if client.AGENT in parsed:
        headers[b"user-agent"] = parsed[client.AGENT].encode()
    return _CallMetadata(
        bearer,
        session_token,
        parsed.get(client.ADDRESS, ""),
        parsed.get(client.SCHEME, "http"),
        headers,
        parsed.get(client.TLS_VERSION, ""),
        client.NEEDS_TLS in parsed,
    )
