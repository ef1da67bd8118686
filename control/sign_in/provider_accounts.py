"""Applies SIGN_IN_ROLES to the people whom a provider has authenticated, and limits their sessions."""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Final

from django.contrib.auth.signals import user_logged_in
from django.dispatch import receiver
from django.http import HttpRequest
from django.utils import timezone

from control.deployment import get_deployment_or_none
from control.models import AdminUser, Role, Tenant
from control.services.accounts import external_users
from control.services.accounts.external_users import ExternalPerson
from control.services.origin import AuditOrigin
from control.sign_in_config import RoleRule, SignInConfig
from dataplane.errors import AccessDenied, DomainError

SESSION_LIFETIME: Final = timedelta(hours=8)
PENDING_LIFETIME: Final = timedelta(minutes=30)
_PENDING_KEY: Final = "provider_sign_in_pending"
_GROUPS_SHOWN: Final = 10


def current_config() -> SignInConfig:
    deployment = get_deployment_or_none()
    return SignInConfig() if deployment is None else deployment.sign_in


def admit(
    person: ExternalPerson, rule: RoleRule | None, request_id: str, *, known_suspension: int, create: bool = True
) -> AdminUser:
    """Return the person's account, updated to the rule's role.

    Raises `AccessDenied` if there is no rule or it cannot be applied, and then also suspends the account.
    `known_suspension` is the result of `external_users.latest_suspension` from before the provider was asked.
    """
    origin = provider_origin(person, rule, request_id)
    try:
        if rule is None:
            raise AccessDenied(
                f"{person.username} is in no group that may use the console ({describe_groups(person)}). "
                "Ask an administrator to add you to a group in SIGN_IN_ROLES."
            )
        tenant = _tenant(rule)
    except AccessDenied:
        external_users.end_access(person, origin=origin)
        raise
    try:
        return external_users.sync_account(
            person, role=Role(rule.role), tenant=tenant, origin=origin, create=create, known_suspension=known_suspension
        )
    except AccessDenied:
        raise  # The account is already suspended, or an administrator has disabled it, its app or its tenant.
    except DomainError as error:
        external_users.end_access(person, origin=origin)
        raise AccessDenied(str(error)) from error


def provider_origin(person: ExternalPerson, rule: RoleRule | None, request_id: str) -> AuditOrigin:
    reason = f"SIGN_IN_ROLES: {rule or 'no entry matches'}"[:200]
    return AuditOrigin(f"provider:{person.issuer[:120]}", reason, request_id)


def describe_groups(person: ExternalPerson) -> str:
    groups = [group[:100] for group in person.groups]
    if not groups:
        return "the provider reported no groups"
    more = f" and {len(groups) - _GROUPS_SHOWN} more" if len(groups) > _GROUPS_SHOWN else ""
    return f"groups: {'; '.join(groups[:_GROUPS_SHOWN])}{more}"


def _tenant(rule: RoleRule) -> Tenant | None:
    if not rule.tenant:
        return None
    tenant = Tenant.objects.filter(name=rule.tenant).first()
    if tenant is None:
        raise AccessDenied(
            f"SIGN_IN_ROLES names the tenant {rule.tenant!r}, which does not exist. Ask an administrator to create it."
        )
    return tenant


def limit_pending_session(request: HttpRequest) -> None:
    """Expire the session of an unfinished sign-in soon, and delete expired ones, because anyone can create them."""
    if not request.user.is_authenticated:
        request.session.clear_expired()
        request.session[_PENDING_KEY] = True
        request.session.set_expiry(PENDING_LIFETIME)


@receiver(user_logged_in)
def _set_session_lifetime(request: HttpRequest, user: AdminUser, **_: Any) -> None:
    """Give a provider's user a fixed deadline, which activity does not extend, so that their groups are read again."""
    if request.session.pop(_PENDING_KEY, False):
        request.session.set_expiry(None)
    if user.is_external:
        request.session.set_expiry(timezone.now() + SESSION_LIFETIME)
