"""Logs requests that got status 403, so that `anvil policy explain` can find them by their request ID."""

from __future__ import annotations

import logging
import time
from typing import Final
from urllib.parse import quote

from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.log_lines import DENIAL_LOGGER
from dataplane.runtime.token_bucket import TokenBucket
from s3gateway.authorization.context import DeniedAccess, RequestContext

_PER_SECOND: Final = 10
_BURST: Final = 200
_MAX_RESOURCE_CHARACTERS: Final = 1100
_logger = logging.getLogger(DENIAL_LOGGER)


class DenialLog:
    def __init__(self) -> None:
        # Unauthenticated requests have a separate rate limit, so a client with a wrong key does not use up the other.
        self._limits = [TokenBucket(_PER_SECOND, time.monotonic(), capacity=_BURST) for _ in range(2)]

    def add(self, context: RequestContext, error_code: str, address: str) -> None:
        principal = context.principal
        if not self._limits[principal is None].try_take(1, time.monotonic()):
            return
        denied = context.denied or DeniedAccess((), "/".join(filter(None, (context.bucket_name, context.key))), "")
        fields: dict[str, object] = {
            "request_id": context.request_id,
            "operation": context.operation.name if context.operation else "",
            "error": error_code,
            "client": address,
            "actions": denied.actions,
            # The encoding keeps the log's redaction from altering a key such as "basic training.pdf".
            "resource": quote(denied.resource[:_MAX_RESOURCE_CHARACTERS], errors="replace"),
            "reason": denied.reason,
        }
        if principal is not None:
            fields |= {
                "caller": principal.actor,
                "tenant_id": principal.tenant_id,
                "role_id" if principal.kind is PrincipalKind.ROLE else "app_id": principal.app_id,
                "access_key": principal.access_key,
            }
        _logger.info("A request was denied", extra=fields)
