"""Authenticates catalog clients by OAuth 2 bearer token or by Signature Version 4, and issues the tokens."""

from __future__ import annotations

import base64
import hashlib
import hmac
import secrets
from functools import partial
from typing import Final
from urllib.parse import parse_qsl

from dataplane.access.tokens import LIFETIME_SECONDS, issue_token
from dataplane.contracts.principals import Principal
from dataplane.errors import InvalidCredential, InvalidToken
from dataplane.native.authentication import CallAuthenticator
from dataplane.ports import Directory
from dataplane.runtime.clock import SYSTEM_CLOCK
from dataplane.tables.errors import CatalogError, ErrorKind
from dataplane.telemetry.auth_events import AUTH_EVENTS, AuthEvent, AuthKind
from s3gateway.auth.authenticate import Authenticator
from s3gateway.authorization.context import RequestContext
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.tables.responses import json_response

_GRANT_TYPES: Final = ("client_credentials", "urn:ietf:params:oauth:grant-type:token-exchange")
"""Java clients renew a token with an exchange. It also needs the secret, so that a token cannot prolong itself."""
_ISSUED_TYPE: Final = "urn:ietf:params:oauth:token-type:access_token"


class CatalogAuthenticator:
    def __init__(self, directory: Directory, signatures: Authenticator, jwt_secret: str) -> None:
        # These tokens have no scopes. A separate key keeps a scoped token of the native API from being used as one.
        self._secret = hmac.new(jwt_secret.encode(), b"iceberg", "sha256").hexdigest()
        self._callers = CallAuthenticator(directory, self._secret, SYSTEM_CLOCK)
        self._signatures = signatures

    async def authenticate(self, request: S3Request, body: bytes | None, now_seconds: float) -> Principal:
        """Return the caller. If `body` is None because it has not arrived yet, a signature is not verified."""
        scheme, value = _authorization(request)
        message = "Send an access key as the OAuth 2 credential, or sign the request with SigV4 for `s3tables`."
        try:
            if scheme == "bearer":
                return (await self._callers.token_holder(value))[1]
            if scheme and (principal := await self._signer(request, body, now_seconds)):
                return principal
        except InvalidToken as error:
            message = str(error)
        except S3Error as error:
            message = error.message
        raise CatalogError(ErrorKind.NOT_AUTHENTICATED, message)

    async def issue_token(self, context: RequestContext, body: bytes) -> Response:
        try:
            form = dict(parse_qsl(body.decode(), max_num_fields=32))
            access_key, secret_key = _client_credential(context.request, form)
        except ValueError:
            return _oauth_error(400, "invalid_request", "Send a URL-encoded form with client_id and client_secret.")
        if (grant_type := form.get("grant_type")) not in _GRANT_TYPES:
            return _oauth_error(400, "unsupported_grant_type", f"Use client_credentials, not {grant_type!r:.100}.")
        event = partial(AuthEvent, AuthKind.ICEBERG_TOKEN, request_id=context.request_id)
        try:
            principal = context.principal = (await self._callers.credential(access_key, secret_key)).principal
        except InvalidCredential as error:
            AUTH_EVENTS.add(event(failed=True, claimed_name=access_key[:256], details={"error": type(error).__name__}))
            return _oauth_error(401, "invalid_client", str(error))
        token_id = secrets.token_urlsafe(16)
        token = issue_token(self._secret, principal, (), now=SYSTEM_CLOCK.now(), token_id=token_id)
        details = {"token_id": token_id}
        AUTH_EVENTS.add(event(actor=principal.actor, target=access_key, tenant=principal.tenant_name, details=details))
        return json_response(
            {
                "access_token": token,
                "token_type": "bearer",
                "expires_in": LIFETIME_SECONDS,
                "issued_token_type": _ISSUED_TYPE,
            }
        )

    async def _signer(self, request: S3Request, body: bytes | None, now_seconds: float) -> Principal | None:
        service = "s3" if b"/s3/aws4_request" in request.headers[b"authorization"] else "s3tables"
        if body is None:
            return await self._signatures.claimed_caller(request, now_seconds, service)
        digest = hashlib.sha256(body).hexdigest().encode()
        try:
            return await self._signatures.authenticate_call(request.with_encoded_path(), now_seconds, service, digest)
        except S3Error as error:
            if service != "s3" or error.code != "SignatureDoesNotMatch":
                raise
        # Signers that are made for S3 encode the path only once.
        return await self._signatures.authenticate_call(request, now_seconds, service, digest)


def _authorization(request: S3Request) -> tuple[str, str]:
    scheme, _, value = (request.header(b"authorization") or "").partition(" ")
    return scheme.lower(), value.strip()


def _client_credential(request: S3Request, form: dict[str, str]) -> tuple[str, str]:
    scheme, value = _authorization(request)
    if scheme == "basic":
        access_key, _, secret_key = base64.b64decode(value).decode().partition(":")
    else:
        access_key, secret_key = form.get("client_id", ""), form.get("client_secret", "")
    if not access_key or not access_key.isprintable():
        raise ValueError("the request has no valid client ID")
    return access_key, secret_key


def _oauth_error(status: int, code: str, description: str) -> Response:
    return json_response({"error": code, "error_description": description}, status)
