"""Describes a failed request of the S3 port for the log of failed requests."""

from __future__ import annotations

from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.log_lines import FailureKind
from dataplane.telemetry.failed_requests import Failure, FailureLog
from s3gateway.authorization.context import DeniedAccess, RequestContext

_UNANSWERED = {
    "499": Failure(detail="The client closed the connection."),
    "cut": Failure(detail="The response was cut off."),
}


def log_failure(log: FailureLog, kind: FailureKind, context: RequestContext, status: str, address: str) -> None:
    denied = context.denied if status == "403" else None
    denied = denied or DeniedAccess((), "/".join(filter(None, (context.bucket_name, context.key))), "")
    fields: dict[str, object] = {
        "operation": context.operation.name if context.operation else "",
        "status": status,
        "client": address,
        "actions": denied.actions,
        "reason": denied.reason,
    }
    if (principal := context.principal) is not None:
        fields |= {
            "caller": principal.actor,
            "tenant_id": principal.tenant_id,
            "role_id" if principal.kind is PrincipalKind.ROLE else "app_id": principal.app_id,
            "access_key": principal.access_key,
        }
    failure = context.failure or _UNANSWERED.get(status, Failure())
    log.add(kind, context.request_id, failure, resource=denied.resource, **fields)
