"""Reports STS calls to the audit trail. Only the values named here are copied, because the others include secrets."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final
from urllib.parse import unquote

from dataplane.contracts.identity import ExternalCaller
from dataplane.telemetry.auth_events import ANONYMOUS, AUTH_EVENTS, AuthEvent, AuthKind
from s3gateway.authorization.context import RequestContext

_LDAP: Final = "AssumeRoleWithLDAPIdentity"
_AUDITED: Final = ("AssumeRole", "AssumeRoleWithWebIdentity", _LDAP, "GetFederationToken", "GetSessionToken")
_ACCESS_KEY: Final = re.compile(r"Credential=([^/&]{1,256})/")


def report_sts_success(
    context: RequestContext,
    caller: ExternalCaller,
    parameters: Mapping[str, str],
    result: Mapping[str, Any],
    accountless_tenant: str,
) -> None:
    if (operation := parameters["Action"]) not in _AUDITED:
        return
    principal, issued = context.principal, result["Credentials"]
    arn = result.get("AssumedRoleUser", result.get("FederatedUser", {})).get("Arn", "")
    details = {
        "operation": operation,
        "issued_key": issued["AccessKeyId"],
        "expires_at": issued["Expiration"].isoformat(),
    }
    if caller.actor:
        actor, tenant = caller.actor, caller.tenant
        details |= {"issuer": caller.issuer, "subject": caller.subject}
    else:
        assert principal is not None, "the other operations need a signature"
        actor, tenant, details["signing_key"] = principal.actor, principal.tenant_name, principal.access_key
    if arn:  # The role may belong to another tenant than the caller.
        tenant = arn.split(":")[4] or accountless_tenant
    event = AuthEvent(
        AuthKind.STS,
        actor=actor[:256],
        target=arn or issued["AccessKeyId"],
        tenant=tenant,
        request_id=context.request_id,
        details=details,
    )
    AUTH_EVENTS.add(event)


def report_sts_failure(
    context: RequestContext, caller: ExternalCaller, parameters: Mapping[str, str], error_code: str
) -> None:
    if (operation := parameters.get("Action", "")) not in _AUDITED:
        return
    principal = context.principal
    details = {"operation": operation, "error": error_code}
    if (role := parameters.get("RoleArn", "")).startswith("arn:"):
        details["role"] = role[:256]
    name = parameters.get("LDAPUsername", "")[:256] if operation == _LDAP else ""
    event = AuthEvent(
        AuthKind.STS,
        failed=True,
        actor=principal.actor if principal else ANONYMOUS,
        target=principal.access_key if principal else "",
        tenant=principal.tenant_name if principal else "",
        claimed_name=name if name or principal else _claimed_key(context),
        request_id=context.request_id,
        details=details,
    )
    if caller.actor:
        details |= {"issuer": caller.issuer, "subject": caller.subject}
        event = replace(event, actor=caller.actor, tenant=caller.tenant, claimed_name="", details=details)
    AUTH_EVENTS.add(event)


def _claimed_key(context: RequestContext) -> str:
    request = context.request
    match = _ACCESS_KEY.search(request.header(b"authorization") or unquote(request.raw_query))
    return match[1] if match else ""
