"""Extracts the actor, reason and request ID of a REST write for the audit trail."""

from __future__ import annotations

from rest_framework.request import Request

from control.request_ids import request_id_of
from control.services.origin import AuditOrigin

REASON_HEADER = "X-Anvil-Reason"


def origin_of(request: Request) -> AuditOrigin:
    return AuditOrigin(
        actor=f"user:{request.user.get_username()}",
        reason=request.headers.get(REASON_HEADER, ""),
        request_id=request_id_of(request._request),
    )
