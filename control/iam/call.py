"""The context of an IAM or STS call, with parameter parsing for the AWS query protocol and pagination."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, TypeVar

from django.db import models
from django.db.models import Q, QuerySet
from django.db.models.functions import Lower
from django.utils.functional import cached_property

from control.iam.resource_types import IamResourceType
from control.models import App, IamGroup, IamPolicy, IamRole, Tenant
from control.services.iam import entities, managed_policies, minio_policies
from control.services.iam.named_entities import GROUPS, POLICIES, ROLES, USERS
from control.services.origin import AuditOrigin
from dataplane.access.minio_admin import BUILT_IN_POLICIES, effective_policy
from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.principals import Principal
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument, NoSuchResource
from dataplane.ports import AccountCall
from dataplane.runtime.url_safe_base64 import decode_url_safe

Row = TypeVar("Row", bound=models.Model)
Item = TypeVar("Item")
IamResult = dict[str, Any]
ListingPosition = tuple[str, int]
"""A position in a listing: a name, and a number that breaks ties."""

MAX_ITEMS = 1_000
_MAX_LIST_MEMBERS = 1_000
_POLICY_ARN = re.compile(r"arn:aws:iam::([^:]*):policy(/(?:[^/]+/)*)([^/]+)")


@dataclass(frozen=True, slots=True)
class IamConfig:
    """The configuration that operations need in addition to the database."""

    key_ring: KeyRing
    accountless_tenant: str = ""
    """The tenant whose ARNs have an empty account field."""
    groups_claims: Mapping[str, str] = field(default_factory=dict)
    """The path of the groups claim, by issuer without a trailing slash. Other issuers use the claim `groups`."""
    operator_tenant: str = ""
    """The tenant that may see the nodes and drives through MinIO's admin API."""

    def account_of(self, tenant: str) -> str:
        return "" if tenant == self.accountless_tenant else tenant


class IamCall:
    """One IAM or STS request. `subject` is the type of resource that it targets, and selects the name parameter."""

    def __init__(self, request: AccountCall, subject: IamResourceType, deployment: IamConfig) -> None:
        self._request = request
        # Policies read from files on Windows may start with a byte-order mark.
        self._parameters = {name: value.removeprefix("\ufeff") for name, value in request.parameters.items()}
        self.subject = subject
        self.deployment = deployment

    # Caller

    @property
    def principal(self) -> Principal:
        assert self._request.principal is not None, "an unsigned call has no principal"
        return self._request.principal

    @property
    def console_user(self) -> str:
        """The stamp of the console user whose temporary credentials signed the call, or an empty string."""
        principal = self._request.principal
        return principal.session.console_user if principal is not None and principal.session is not None else ""

    @property
    def values(self) -> Any:
        return self._request.values

    @property
    def now_seconds(self) -> int:
        return int(self._request.now_seconds)

    @property
    def request_id(self) -> str:
        return self._request.request_id

    @cached_property
    def tenant(self) -> Tenant:
        return entities.get_tenant(self.principal.tenant_id)

    @property
    def origin(self) -> AuditOrigin:
        return AuditOrigin(self.principal.actor, request_id=self._request.request_id)

    def identify_caller(self, actor: str, *, tenant: str, issuer: str, subject: str) -> None:
        """Name the person whom a provider has authenticated, so that even a refusal is audited under their name."""
        caller = self._request.external_caller
        caller.actor, caller.tenant, caller.issuer, caller.subject = actor[:255], tenant, issuer, subject[:255]

    # Parameters

    def find(self, name: str) -> str | None:
        return self._parameters.get(name)

    def text(self, name: str) -> str:
        """Return a required parameter. Raises `InvalidArgument` if it is missing or empty."""
        value = self._parameters.get(name)
        if not value:
            raise InvalidArgument(_lower_first(name), "", "it must not be null.")
        return value

    def number(self, name: str, default: int) -> int:
        value = self._parameters.get(name)
        if value is None:
            return default
        if re.fullmatch(r"[0-9]{1,9}", value) is None:
            raise InvalidArgument(_lower_first(name), value[:64], "it is a number.")
        return int(value)

    def flag(self, name: str) -> bool:
        return self._parameters.get(name, "").lower() == "true"

    def texts(self, name: str) -> list[str]:
        """Return a list parameter, which is encoded as `Name.member.1`, `Name.member.2` and so on."""
        found: list[str] = []
        while (value := self._parameters.get(f"{name}.member.{len(found) + 1}")) is not None:
            found.append(value)
            if len(found) > _MAX_LIST_MEMBERS:
                raise InvalidArgument(
                    _lower_first(name), len(found), f"at most {_MAX_LIST_MEMBERS} members are allowed."
                )
        return found

    def tags(self, name: str = "Tags") -> dict[str, str]:
        tags: dict[str, str] = {}
        while (key := self._parameters.get(f"{name}.member.{len(tags) + 1}.Key")) is not None:
            if key in tags:
                raise InvalidArgument(_lower_first(name), key, "duplicate tag keys are not allowed.")
            tags[key] = self._parameters.get(f"{name}.member.{len(tags) + 1}.Value", "")
        return tags

    # Target resources

    @property
    def users(self) -> QuerySet[App]:
        """The tenant's IAM users, which are all its apps except the root user."""
        return USERS.of_tenant(self.principal.tenant_id)

    def caller(self) -> App:
        """Return the calling app. Raises `InvalidArgument` if the caller is not a user, for example an assumed role."""
        if self.principal.kind is not PrincipalKind.USER:
            raise InvalidArgument("userName", "", "it must be given when calling with non-User credentials.")
        return App.objects.select_related("tenant", "boundary").get(pk=self.principal.app_id)

    def user(self) -> App:
        return USERS.get(self.principal.tenant_id, self.text("UserName"))

    def user_or_caller(self) -> App:
        return self.user() if self.find("UserName") else self.caller()

    def group(self) -> IamGroup:
        return GROUPS.get(self.principal.tenant_id, self.text("GroupName"))

    def role(self) -> IamRole:
        return ROLES.get(self.principal.tenant_id, self.text("RoleName"))

    def owner(self) -> App | IamGroup | IamRole:
        """Return the user, group or role whose policies the operation targets."""
        match self.subject:
            case IamResourceType.USER:
                return self.user()
            case IamResourceType.GROUP:
                return self.group()
            case _:
                return self.role()

    def policy(self, parameter: str = "PolicyArn") -> IamPolicy:
        return self.policy_of(self.text(parameter))

    def attachable_policy(self, parameter: str = "PolicyArn") -> IamPolicy:
        """Return a policy to attach, creating the row of one of MinIO's built-in policies. Authorize the call first."""
        prefix, _, name = self.text(parameter).partition("/")
        if name in BUILT_IN_POLICIES and prefix == f"arn:aws:iam::{self.account}:policy":
            minio_policies.get_attachable(self.tenant, name, origin=self.origin)
        return self.policy(parameter)

    def session_policy_text(self, arn: str, role_tenant: Tenant | None) -> str:
        """Return the text of `policy_of`, or that of one of MinIO's built-in policies, which needs no row."""
        try:
            return managed_policies.text_of(self.policy_of(arn, role_tenant))
        except NoSuchResource:
            prefix, _, name = arn.partition("/")
            if name not in BUILT_IN_POLICIES or prefix != f"arn:aws:iam::{self._policy_owner(role_tenant)[1]}:policy":
                raise
            return effective_policy(BUILT_IN_POLICIES[name])

    def _policy_owner(self, role_tenant: Tenant | None) -> tuple[int, str]:
        if role_tenant is not None and self._request.principal is None:
            return role_tenant.pk, self.deployment.account_of(role_tenant.name)
        return self.principal.tenant_id, self.account

    def policy_of(self, arn: str, role_tenant: Tenant | None = None) -> IamPolicy:
        """Return the tenant's or AWS's managed policy with this ARN. Raises `NoSuchResource` if there is none.

        An unsigned request has no tenant of its own, and uses that of the role that it assumes.
        """
        match = _POLICY_ARN.fullmatch(arn)
        if match is None:
            raise InvalidArgument("policyArn", arn[:256], "it is no ARN of a policy.")
        account, path, name = match.groups()
        if account == "aws":
            if path != "/":  # A second ARN for the same policy would evade conditions on iam:PolicyARN.
                raise NoSuchResource("policy", arn)
            return managed_policies.get_aws_policy(name)
        tenant_id, own_account = self._policy_owner(role_tenant)
        found = POLICIES.find_exact(tenant_id, name)
        if found is None or found.path != path or account != own_account:
            raise NoSuchResource("policy", arn)
        return found

    # Results

    @property
    def account(self) -> str:
        return self.principal.account

    def arn(self, kind: str, row: Any) -> str:
        """Return the ARN of a row that has a path and a name."""
        account = "aws" if row.tenant_id is None else self.account
        return f"arn:aws:iam::{account}:{kind}{row.path}{row.name}"

    def page(self, rows: QuerySet[Row], by: str = "name") -> tuple[list[Row], IamResult]:
        """Return the requested page of rows, sorted case-insensitively, and the response's pagination fields."""
        limit, after = self._page_params()
        ordered: QuerySet[Any] = rows.annotate(sort_key=Lower(by)).order_by("sort_key", "pk")
        if after is not None:
            key, last = after
            ordered = ordered.filter(Q(sort_key__gt=key) | Q(sort_key=key, pk__gt=last))
        found = list(ordered[: limit + 1])
        if len(found) <= limit:
            return found, {"IsTruncated": False}
        return found[:limit], _truncated((found[limit - 1].sort_key, found[limit - 1].pk))

    def page_of(self, items: Mapping[ListingPosition, Item]) -> tuple[list[Item], IamResult]:
        """Return the requested page of in-memory items, which are keyed by position, and the pagination fields."""
        limit, after = self._page_params()
        positions = sorted(position for position in items if after is None or position > after)
        pagination = {"IsTruncated": False} if len(positions) <= limit else _truncated(positions[limit - 1])
        return [items[position] for position in positions[:limit]], pagination

    def page_of_tags(self, tags: Mapping[str, str]) -> IamResult:
        """Return the requested page of tags, sorted by key as on AWS."""
        found, pagination = self.page_of({(key, 0): {"Key": key, "Value": value} for key, value in tags.items()})
        return {"Tags": found, **pagination}

    def _page_params(self) -> tuple[int, ListingPosition | None]:
        """Return the requested page size and the position after which the page starts."""
        limit = min(self.number("MaxItems", 100), MAX_ITEMS)
        if limit == 0:
            raise InvalidArgument("maxItems", 0, f"1 to {MAX_ITEMS} are allowed.")
        marker = self.find("Marker")
        return limit, _read_marker(marker) if marker else None

    def path_prefix(self) -> str:
        return self.find("PathPrefix") or "/"


def _truncated(last: ListingPosition) -> IamResult:
    return {"IsTruncated": True, "Marker": base64.urlsafe_b64encode(json.dumps(last).encode()).decode()}


def _read_marker(marker: str) -> ListingPosition:
    try:
        key, last = json.loads(decode_url_safe(marker))
        if isinstance(key, str) and isinstance(last, int) and "\0" not in key and 0 <= last < 2**63:
            return key, last
    except ValueError, TypeError, RecursionError:
        pass
    raise InvalidArgument("marker", marker[:64], "it is none that a listing gave out.")


def _lower_first(name: str) -> str:
    """Return a parameter name as AWS error messages spell it, with a lowercase first letter."""
    return name[:1].lower() + name[1:]


def tag_list(tags: Mapping[str, str]) -> list[IamResult]:
    return [{"Key": key, "Value": value} for key, value in tags.items()]


def utc_datetime(epoch_seconds: float) -> datetime:
    return datetime.fromtimestamp(epoch_seconds, UTC)
