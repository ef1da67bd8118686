"""Finds a denied S3 request by its ID, and evaluates it again with the present rules."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any, NamedTuple
from urllib.parse import unquote

from control.explanations import AccessQuery, Explainer, Explanation
from control.models import App, IamRole
from dataplane.contracts.log_lines import DENIAL_LOGGER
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
    """Explain a denied request. With `tenant_id`, only requests of that tenant's apps and roles are found."""
    line = _find(request_id.strip().upper(), tenant_id)
    fields, resource = line.fields, unquote(line.fields["resource"])
    request = {
        "time": line.at,
        "caller": fields.get("caller", "not authenticated"),
        "address": fields["client"],
        "operation": fields["operation"],
        "resource": resource,
        "error": fields["error"],
        "needed": ", ".join(fields["actions"]),
        "recorded_reason": fields["reason"],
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
    if not re.fullmatch("[0-9A-F]{16}", request_id):
        raise InvalidArgument("request ID", request_id[:64], "give the 16 hexadecimal digits of x-amz-request-id.")
    wanted: dict[str, object] = {"request_id": request_id}
    if tenant_id is not None:
        wanted["tenant_id"] = tenant_id
    if (line := LogLineRow.with_denials.filter(node=DENIAL_LOGGER, fields__contains=wanted).first()) is None:
        raise NotFound(
            f"No request with status 403 and the ID {request_id} is recorded in this region. A request appears after "
            f"about five seconds, and the last {RETAINED_LINES:,} are kept for {RETENTION_DAYS} days. "
            "Try again, or give the caller, action and resource instead."
        )
    return line


def _why_not_evaluated(fields: dict[str, Any]) -> str:
    if "caller" not in fields:
        if fields["actions"]:
            return "The request was anonymous. Sign it, or allow public access."
        return "Authentication failed. Check the client's keys and clock, and whether a presigned URL has expired."
    if fields["actions"]:
        return "The app or role no longer exists."
    return "No missing S3 permission was recorded. See the client's error message, which can name a lock or a quota."
