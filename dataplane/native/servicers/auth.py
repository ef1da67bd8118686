"""Implements `anvil.v1.AuthService`, which exchanges an app's credential for a bearer token."""

from __future__ import annotations

import logging
import secrets
from functools import partial
from typing import Any

from anvil.s3.signature import native_signature
from dataplane.access.tokens import LIFETIME_SECONDS, granted_scopes, issue_token
from dataplane.errors import DomainError, InvalidCredential
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.interceptors.request_id import request_id
from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from dataplane.runtime.clock import Clock
from dataplane.telemetry.auth_events import AUTH_EVENTS, AuthEvent, AuthKind

logger = logging.getLogger("dataplane.native.servicers.auth")


class AuthServicer(auth_pb2_grpc.AuthServiceServicer):
    def __init__(self, callers: CallAuthenticator, jwt_secret: str, clock: Clock) -> None:
        self._callers = callers
        self._jwt_secret = jwt_secret
        self._clock = clock

    async def GetAccessToken(
        self, request: auth_pb2.GetAccessTokenRequest, context: Any
    ) -> auth_pb2.GetAccessTokenResponse:
        self._callers.set_current_client(context)
        event = partial(AuthEvent, AuthKind.NATIVE_TOKEN, request_id=request_id.get())
        try:
            sign = partial(native_signature, scopes=request.scopes)
            principal = (await self._callers.credential(request.client_id, request.client_secret, sign=sign)).principal
            scopes = granted_scopes(principal.grants, request.scopes)
        except DomainError as error:
            if isinstance(error, InvalidCredential):
                logger.info("access token refused", extra={"access_key": error.access_key})
            name = request.client_id[:256]
            AUTH_EVENTS.add(event(failed=True, claimed_name=name, details={"error": type(error).__name__}))
            raise
        token_id = secrets.token_urlsafe(16)
        token = issue_token(self._jwt_secret, principal, scopes, now=self._clock.now(), token_id=token_id)
        logger.info(
            "access token issued",
            extra={"app_id": principal.app_id, "tenant_id": principal.tenant_id, "token_id": token_id},
        )
        details = {"token_id": token_id}
        AUTH_EVENTS.add(
            event(actor=principal.actor, target=principal.access_key, tenant=principal.tenant_name, details=details)
        )
        return auth_pb2.GetAccessTokenResponse(access_token=token, expires_in=LIFETIME_SECONDS)
