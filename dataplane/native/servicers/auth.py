"""Implements `anvil.v1.AuthService`, which exchanges an app's credential for a bearer token."""

from __future__ import annotations

import logging
import secrets
from typing import Any

from dataplane.access.tokens import LIFETIME_SECONDS, granted_scopes, issue_token
from dataplane.errors import InvalidCredential
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from dataplane.runtime.clock import Clock

logger = logging.getLogger(__name__)


class AuthServicer(auth_pb2_grpc.AuthServiceServicer):
    def __init__(self, callers: CallAuthenticator, jwt_secret: str, clock: Clock) -> None:
        self._callers = callers
        self._jwt_secret = jwt_secret
        self._clock = clock

    async def GetAccessToken(
        self, request: auth_pb2.GetAccessTokenRequest, context: Any
    ) -> auth_pb2.GetAccessTokenResponse:
        try:
            principal = (await self._callers.credential(request.client_id, request.client_secret)).principal
        except InvalidCredential as error:
            logger.info("access token refused", extra={"access_key": error.access_key})
            raise
        scopes = granted_scopes(principal.grants, request.scopes)
        token_id = secrets.token_urlsafe(16)
        token = issue_token(self._jwt_secret, principal, scopes, now=self._clock.now(), token_id=token_id)
        logger.info(
            "access token issued",
            extra={"app_id": principal.app_id, "tenant_id": principal.tenant_id, "token_id": token_id},
        )
        return auth_pb2.GetAccessTokenResponse(access_token=token, expires_in=LIFETIME_SECONDS)
