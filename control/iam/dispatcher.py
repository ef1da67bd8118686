"""Implements `dataplane.ports.Accounts`: authorizes IAM and STS calls and runs them in a thread pool."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from django.db import transaction

from control.directory.orm_threads import OrmThreadPool
from control.iam import web_identity
from control.iam.call import IamCall, IamConfig, IamResult
from control.iam.condition_values import call_values
from control.iam.issuers import IssuerKeys
from control.iam.minio.dispatcher import AdminDispatcher
from control.iam.minio.table import find_route
from control.iam.resource_types import IamResourceType
from control.iam.resources import resource_arns
from control.iam.table import OPERATIONS, IamOperation
from control.iam.unsupported_parameters import reject_unsupported
from control.services.iam import entities
from control.services.invalidations import InvalidationKind
from dataplane.access.decide import decide_administration, is_unrestricted
from dataplane.access.policy.principals import caller_arn
from dataplane.access.sessions import require_unlimited
from dataplane.contracts.minio_admin import MinioAdminRequest, MinioAdminResponse
from dataplane.errors import AccessDenied, InvalidArgument, InvalidCredential, UnknownAction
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
        self._admin = AdminDispatcher(deployment, self._threads, invalidate)

    def close(self) -> None:
        self._admin.close()
        self._threads.close()
        self._ldap_threads.close()
        self._issuers.close()

    def has_admin_route(self, method: str, route: str) -> bool:
        return find_route(method, route) is not None

    async def administer(self, request: MinioAdminRequest) -> MinioAdminResponse:
        return await self._admin.handle(request)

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
        is_change = _is_change(call)
        if is_change:
            require_unlimited(call.principal, aws_api=True)
        try:
            return await self._threads.submit(self._perform, operation, call)
        finally:
            if is_change:
                self._invalidate(InvalidationKind.TENANT, str(call.principal.tenant_id))

    def _perform(self, operation: IamOperation, request: AccountCall) -> IamResult | None:
        call = IamCall(request, operation.subject, self._deployment)
        action = f"{request.service}:{request.parameters['Action']}"
        if _is_change(request):
            # The lock keeps the target unchanged from its authorization until the handler has written it back.
            with transaction.atomic():
                entities.lock_tenant(call.principal.tenant_id)
                _authorize(call, operation, action)
                return operation.handler(call)
        _authorize(call, operation, action)
        result = operation.handler(call)
        if request.service == "iam":  # A read takes no lock, so its target may have been created since the first check.
            _authorize(call, operation, action)
        return result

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


def _is_change(call: AccountCall) -> bool:
    return call.service == "iam" and not call.parameters["Action"].startswith(_READ_ONLY_PREFIXES)


def _authorize(call: IamCall, operation: IamOperation, action: str) -> None:
    principal = call.principal
    if operation.free or is_unrestricted(principal):
        return
    name = action.partition(":")[2]
    for arn in resource_arns(call, name):
        decision = decide_administration(principal, action, arn, call_values(call, name))
        if not decision.allowed:
            raise AccessDenied(
                f"User: {caller_arn(principal)} is not authorized to perform: {action} on resource: {arn} because "
                f"{decision.reason.value}"
            )
