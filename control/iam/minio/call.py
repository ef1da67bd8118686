"""The context of an admin call: its parameters, its authorization and the entities of the caller's tenant."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from django.utils.functional import cached_property

from control.iam.call import IamCall, IamConfig
from control.iam.condition_values import call_values
from control.iam.minio.fields import BodyFields
from control.iam.resource_types import IamResourceType
from control.iam.resources import resource_arns
from control.iam.table import IAM
from control.models import App, Credential, IamGroup, Tenant
from control.services.iam.named_entities import GROUPS, USERS
from dataplane.access.decide import is_unrestricted
from dataplane.access.minio_admin import AdminAction, allows_admin_call
from dataplane.access.policy.document import PolicyRequest
from dataplane.contracts.minio_admin import MinioAdminRequest
from dataplane.errors import AccessDenied, InvalidArgument
from dataplane.ports import AccountCall

MAX_LINKS: Final = 100
"""The maximum number of policies of a user or group, and of groups of a user. The IAM API allows ten, as AWS does."""
_STATUSES: Final = {"enabled": True, "on": True, "disabled": False, "off": False}


@dataclass(frozen=True, slots=True)
class AdminRoute:
    method: str
    path: str
    handler: Callable[[AdminCall], Any]
    actions: tuple[AdminAction, ...]
    """The MinIO actions, any of which allows the call."""
    iam_operations: tuple[str, ...]
    """The IAM operations that the call can amount to. The handler selects those that apply."""
    sealed_request: bool = False
    sealed_response: bool = False
    self_service: bool = False
    """Whether users may make the call for their own account without an Allow."""
    status: int = 200
    affects_caches: bool = True
    """Whether a write may change what workers have cached about the tenant."""

    @property
    def changes_identities(self) -> bool:
        return self.method != "GET" and bool(self.iam_operations)

    def access_denied(self) -> AccessDenied:
        return AccessDenied(f"Access Denied. The caller's policies must allow {self.actions[0]}.")


class AdminCall:
    """One admin request. Its handler must call `require` before it reveals or changes anything."""

    def __init__(self, request: MinioAdminRequest, route: AdminRoute, body: bytes, config: IamConfig) -> None:
        self.request = request
        self.route = route
        self.body = body
        self.principal = request.credential.principal
        self.key_ring = config.key_ring
        self.is_authorized = False
        self._config = config
        self.iam = self._iam_call(IamResourceType.ACCOUNT, {})
        self.origin = self.iam.origin
        self.now = datetime.fromtimestamp(request.now_seconds, UTC)

    @property
    def tenant(self) -> Tenant:
        return self.iam.tenant

    @cached_property
    def fields(self) -> BodyFields:
        return BodyFields(self.body)

    @property
    def may_see_cluster(self) -> bool:
        """Whether the caller may see nodes and drives. No IAM action allows that, because they concern one tenant."""
        return self.principal.tenant_name == self._config.operator_tenant and allows_admin_call(
            self.principal, AdminAction.SERVER_INFO, (), self.request.values, on_own_account=False
        )

    def parameter(self, name: str) -> str:
        return next(iter(self.parameters(name)), "")

    def parameters(self, name: str) -> list[str]:
        return [value for key, value in self.request.query if key == name and value]

    def require(
        self, *operations: str, own: bool = False, action: AdminAction | None = None, **parameters: str
    ) -> None:
        """Raise `AccessDenied` unless the caller has the MinIO action, or may call all IAM operations.

        Both default to those of the route. `parameters` are the parameters of the IAM operations, and `own` says
        whether the call concerns the caller's own account.
        """
        if is_unrestricted(self.principal):
            self.is_authorized = True
            return
        equivalent = [
            request
            for operation in operations or self.route.iam_operations
            for request in self._iam_requests(operation, parameters)
        ]
        own = own and self.route.self_service
        if not any(
            allows_admin_call(self.principal, candidate, equivalent, self.request.values, on_own_account=own)
            for candidate in (self.route.actions if action is None else (action,))
        ):
            raise self.route.access_denied()
        self.is_authorized = True

    def user(self, name: str) -> App:
        """Unlike IAM, MinIO compares names case-sensitively."""
        return USERS.get(self.principal.tenant_id, name, exact=True)

    def group(self, name: str) -> IamGroup:
        return GROUPS.get(self.principal.tenant_id, name, exact=True)

    def revision_fields(self, row_id: int, key: Credential | None) -> dict[str, str]:
        """Return the fields by which `anvil import` detects a reused name or a secret that was changed here."""
        if not self.request.is_anvil_client:
            return {}
        revision = "" if key is None else hashlib.sha256(key.sealed_secret).hexdigest()[:16]
        return {"anvilId": str(row_id), "anvilSecretRevision": revision}

    def _iam_requests(self, operation: str, parameters: dict[str, str]) -> Iterator[PolicyRequest]:
        call = self._iam_call(IAM[operation].subject, parameters)
        for arn in resource_arns(call, operation):
            yield PolicyRequest(self.principal, True, (f"iam:{operation}",), arn, call_values(call, operation))

    def _iam_call(self, subject: IamResourceType, parameters: dict[str, str]) -> IamCall:
        request = self.request
        call = AccountCall("iam", parameters, self.principal, request.values, request.now_seconds, request.request_id)
        return IamCall(call, subject, self._config)


def parse_status(status: str) -> bool:
    if status not in _STATUSES:
        raise InvalidArgument("status", status[:64], "use enabled or disabled.")
    return _STATUSES[status]


def without_empty(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}
