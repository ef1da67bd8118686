"""Implements `dataplane.ports.Accounts`: authorizes IAM and STS calls and runs them in a thread pool."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from control.directory.orm_threads import OrmThreadPool
from control.iam import web_identity
from control.iam.call import IamCall, IamConfig, IamResult
from control.iam.condition_values import CREATES_RESOURCE, call_values
from control.iam.issuers import IssuerKeys
from control.iam.providers import provider_arn
from control.iam.resource_types import IamResourceType
from control.iam.table import OPERATIONS, IamOperation
from control.iam.unsupported_parameters import reject_unsupported
from control.models import App, IamGroup, IamRole
from control.services.iam import entities
from control.services.invalidations import InvalidationKind
from dataplane.access.decide import decide_administration, is_unrestricted
from dataplane.access.policy.principals import caller_arn
from dataplane.errors import AccessDenied, InvalidArgument, InvalidCredential, NoSuchResource, UnknownAction
from dataplane.ports import AccountCall

THREADS = 4
WEB_IDENTITY = "AssumeRoleWithWebIdentity"
LDAP_IDENTITY = "AssumeRoleWithLDAPIdentity"
LDAP_THREADS = 2
LDAP_WAITING_LIMIT = 32
"""The maximum number of unfinished LDAP calls. Each occupies one of the worker's slots for S3 requests."""
_READ_ONLY_PREFIXES = ("Get", "List")


class DjangoAccounts:
    """The dispatcher for IAM and STS calls.

    It is bound to the event loop that first uses it. Call `close()` when the process ends.
    """

    def __init__(
        self,
        deployment: IamConfig,
        issuers: IssuerKeys,
        invalidate: Callable[[str, str], None],
        ldap_identity: Callable[[IamCall], IamResult] | None = None,
    ) -> None:
        """Create the dispatcher.

        `invalidate` invalidates this process's cache immediately after a change. Other processes are notified within a
        second. `ldap_identity` handles AssumeRoleWithLDAPIdentity if LDAP is configured.
        """
        self._deployment = deployment
        self._issuers = issuers
        self._invalidate = invalidate
        self._threads = OrmThreadPool("iam", THREADS, repeatable=False)
        self._ldap_identity = ldap_identity
        self._ldap_threads = OrmThreadPool("ldap", LDAP_THREADS, repeatable=False, waiting_limit=LDAP_WAITING_LIMIT)

    def close(self) -> None:
        self._threads.close()
        self._ldap_threads.close()
        self._issuers.close()

    async def handle(self, call: AccountCall) -> Mapping[str, Any] | None:
        action = call.parameters.get("Action", "")
        if call.service == "sts":
            reject_unsupported(call.parameters)
        if call.service == "sts" and action == WEB_IDENTITY:
            return await self._assume_with_web_identity(call)
        if call.service == "sts" and action == LDAP_IDENTITY:
            return await self._assume_with_ldap_identity(call)
        operation = OPERATIONS[call.service].get(action)
        if operation is None:
            raise UnknownAction(action, call.service)
        if call.principal is None:
            raise InvalidCredential("")
        try:
            return await self._threads.submit(self._perform, operation, call)
        finally:
            if call.service == "iam" and not action.startswith(_READ_ONLY_PREFIXES):
                self._invalidate(InvalidationKind.TENANT, str(call.principal.tenant_id))

    def _perform(self, operation: IamOperation, request: AccountCall) -> IamResult | None:
        call = IamCall(request, operation.subject, self._deployment)
        if not operation.free:
            _authorize(call, f"{request.service}:{request.parameters['Action']}")
        return operation.handler(call)

    async def _assume_with_web_identity(self, request: AccountCall) -> IamResult:
        call = IamCall(request, IamResourceType.ROLE, self._deployment)
        token_request = await self._threads.submit(web_identity.resolve_request, call)
        provider = token_request.provider
        key = await self._issuers.find(provider.url, token_request.key_id, provider.thumbprints)
        claims = web_identity.verify(token_request, key)
        return await self._threads.submit(web_identity.assume, call, token_request, claims)

    async def _assume_with_ldap_identity(self, request: AccountCall) -> IamResult:
        if self._ldap_identity is None:
            raise InvalidArgument("action", LDAP_IDENTITY, "LDAP is not configured. The operator must set LDAP_URL.")
        call = IamCall(request, IamResourceType.ROLE, self._deployment)
        return await self._ldap_threads.submit(self._ldap_identity, call)


def _authorize(call: IamCall, action: str) -> None:
    principal = call.principal
    if is_unrestricted(principal):
        return
    operation = action.partition(":")[2]
    for arn in _resources(call, operation):
        decision = decide_administration(principal, action, arn, call_values(call, operation))
        if not decision.allowed:
            raise AccessDenied(
                f"User: {caller_arn(principal)} is not authorized to perform: {action} on resource: {arn} because "
                f"{decision.reason.value}"
            )


def _resources(call: IamCall, operation: str) -> list[str]:
    """Return the ARNs on which the caller needs permission, from the parameters that the operation's handler uses."""
    prefix = f"arn:aws:iam::{call.account}:"
    match call.subject:
        case IamResourceType.USER | IamResourceType.GROUP | IamResourceType.ROLE as subject:
            return [f"{prefix}{subject.value}{name}" for name in _identity_names(call, operation)]
        case IamResourceType.POLICY if operation == "CreatePolicy":
            return [f"{prefix}policy{call.find('Path') or '/'}{call.find('PolicyName') or ''}"]
        case IamResourceType.POLICY:
            return [call.find("PolicyArn") or f"{prefix}policy/"]
        case IamResourceType.PROVIDER if operation == "CreateOpenIDConnectProvider":
            return [provider_arn(call.account, call.find("Url") or "")]
        case IamResourceType.PROVIDER:
            return [call.find("OpenIDConnectProviderArn") or f"{prefix}oidc-provider/"]
        case IamResourceType.ACCOUNT:
            return [f"{prefix}*"]


def _identity_names(call: IamCall, operation: str) -> list[str]:
    """Return the path and name of the targeted user, group or role and, for a rename, its new path and name.

    The current path is looked up, because callers omit it.
    """
    parameter = {
        IamResourceType.USER: "UserName",
        IamResourceType.GROUP: "GroupName",
        IamResourceType.ROLE: "RoleName",
    }[call.subject]
    rows: Any = {
        IamResourceType.USER: App.objects,
        IamResourceType.GROUP: IamGroup.objects,
        IamResourceType.ROLE: IamRole.objects,
    }
    name = call.find(parameter) or call.principal.app_name
    if operation in CREATES_RESOURCE:
        return [f"{call.find('Path') or '/'}{name}"]
    try:
        row = entities.get_by_name(rows[call.subject].filter(tenant=call.tenant), call.subject.value, name)
    except NoSuchResource:
        path = "/"
    else:
        path, name = row.path, row.name
    if operation in ("UpdateUser", "UpdateGroup"):
        return [path + name, (call.find("NewPath") or path) + (call.find(f"New{parameter}") or name)]
    return [path + name]
