"""Finds a failed request by its ID. A denied S3 request is evaluated again with the present rules."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any, NamedTuple
from urllib.parse import unquote

from control.explanations import AccessQuery, Explainer, Explanation
from control.models import App, IamRole
from dataplane.contracts.log_lines import FailureKind
from dataplane.errors import InvalidArgument, NotFound
from dataplane.metadata.models.trace import LogLineRow
from dataplane.metadata.statistics.log_rows import RETAINED_LINES, RETENTION_DAYS


class ExplainedDenial(NamedTuple):
    request: dict[str, Any]
    """What was recorded about the request."""
    explanation: Explanation | None
    """The present decision, or None if the request cannot be evaluated again. `request` then has a note."""


def explain_denial(
    request_id: str, explain: Explainer, *, policy: str = "", tenant_id: int | None = None
) -> ExplainedDenial:
    """Explain a failed request. With `tenant_id`, only requests of that tenant's callers are found."""
    line = _find(request_id.strip(), tenant_id)
    fields = {"status": "403", "actions": (), **line.fields, "kind": line.node}
    resource = unquote(fields["resource"])
    request = {
        "time": line.at,
        "caller": fields.get("caller", "not authenticated"),
        "address": fields["client"],
        "operation": fields["operation"],
        "resource": resource,
        "status": fields["status"],
        "error": fields["error"],
        "detail": fields.get("detail", ""),
        "needed": ", ".join(fields["actions"]),
        "recorded_reason": fields.get("reason", ""),
    }
    owner = (
        App.objects.filter(pk=fields.get("app_id", 0)).first()
        or IamRole.objects.filter(pk=fields.get("role_id", 0)).first()
    )
    if owner is None or not fields["actions"]:
        return ExplainedDenial(request | {"note": _why_not_evaluated(fields)}, None)
    for action in fields["actions"]:
        found = explain(AccessQuery(owner, action, resource, fields["client"], fields["access_key"], policy))
        if not found.decision.allowed:
            return ExplainedDenial(request, found)
    note = "The rules have changed since, or the denial depended on a header, TLS, a version or a session policy."
    return ExplainedDenial(request, found if policy else replace(found, note=f"{note} {found.note}".strip()))


def _find(request_id: str, tenant_id: int | None) -> LogLineRow:
    if not re.fullmatch("[A-Za-z0-9._:-]{1,64}", request_id):
        raise InvalidArgument("request ID", request_id[:64], "give the value of x-amz-request-id or x-request-id.")
    lines = LogLineRow.with_denials.filter(node__in=FailureKind, fields__request_id__iexact=request_id)
    if tenant_id is not None:
        lines = lines.filter(fields__tenant_id=tenant_id)
    if (line := lines.first()) is None:
        raise NotFound(
            f"No failed request with the ID {request_id} is recorded in this region. A request appears after about "
            f"five seconds, and up to {RETAINED_LINES:,} of each kind are kept for {RETENTION_DAYS} days. "
            "Try again, or give the caller, action and resource instead."
        )
    return line


def _why_not_evaluated(fields: dict[str, Any]) -> str:
    if fields["kind"] == FailureKind.SERVER:
        return "Anvil could not serve the request. A super admin finds the cause under this ID in the logs."
    if fields["status"] != "403" or "reason" not in fields:
        return "No missing S3 permission was recorded."
    if "caller" not in fields:
        if fields["actions"]:
            return "The request was anonymous. Sign it, or allow public access."
        return "Authentication failed. Check the client's keys and clock, and whether a presigned URL has expired."
    if fields["actions"] and fields["caller"].startswith("user:"):
        return "A console user acted as an administrator, whom only their role and the buckets' policies limit."
    if fields["actions"]:
        return "The app or role no longer exists."
    return "No missing S3 permission was recorded. See the client's error message, which can name a lock or a quota."
