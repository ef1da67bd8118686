"""The page that shows the credentials that a person holds, and ends their access."""

from __future__ import annotations

from datetime import datetime
from functools import partial
from typing import Any, Final, NamedTuple

from django.contrib import messages
from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils.formats import date_format

from control.admin.base import origin_of
from control.admin.confirmation import Confirmation, confirmation_page, is_confirmed
from control.admin.form_errors import error_text
from control.admin.rehearsal import rehearse
from control.models import AdminUser, Credential
from control.services import user_access
from control.services.accounts import external_identities, rest_tokens, unconfirmed_people
from control.services.accounts.standing import obstacle
from control.sign_in.provider_accounts import current_config
from control.sign_in_config import LDAP_ISSUER
from dataplane.errors import DomainError

MAX_LINKS: Final = 100
MAX_SESSIONS: Final = 20


class AccessEntry(NamedTuple):
    """One way in which a user has access, such as a session, a token or a key."""

    kind: str
    detail: str
    url: str = ""


def user_access_page(admin: ModelAdmin[Any], request: HttpRequest, pk: int) -> HttpResponse:
    may_change = admin.has_change_permission(request)
    if not (may_change if request.method == "POST" else admin.has_view_permission(request)):
        raise PermissionDenied
    person = get_object_or_404(admin.get_queryset(request), pk=pk, credential=None)
    if request.method == "POST":
        return _end_access(request, person)
    context = {
        **admin.admin_site.each_context(request),
        "title": f"Access of {person.username}",
        "person": person,
        "may_change": may_change,
        "provider_status": _provider_status(person) if person.is_external and person.is_active else "",
        "held": _held(person),
        "created_keys": [_key_item(key) for key in user_access.created_keys(person)],
        "created_accounts": [
            AccessEntry("Account", user.username, reverse("admin:control_adminuser_change", args=[user.pk]))
            for user in user_access.created_accounts(person)
        ],
    }
    return TemplateResponse(request, "control/admin/user_access.html", context)


def _end_access(request: HttpRequest, person: AdminUser) -> HttpResponse:
    disable_created_keys = "disable_created_keys" in request.POST
    consequence = "The account is deactivated. Its keys, sessions and share links cannot be restored."
    if disable_created_keys:
        consequence += " Programs that use the keys that this person created for other apps stop working."
    if buckets := user_access.replicated_buckets(person):
        consequence += f" The replication of {', '.join(buckets)} stops until someone else saves the rules again."
    question = Confirmation(f"End all access of {person.username}?", consequence, "End all access")
    end = partial(user_access.end_access, person, origin=origin_of(request), disable_created_keys=disable_created_keys)
    try:
        if not is_confirmed(request, question):
            rehearse(end)
            return confirmation_page(request, question)
        end()
    except DomainError as error:
        messages.error(request, error_text(error))
    else:
        messages.success(request, f"The access of {person.username} has ended.")
    return HttpResponseRedirect(request.path)


def _held(person: AdminUser) -> list[AccessEntry]:
    items = [
        AccessEntry("Console session", f"until {_time(expires)}") for expires in user_access.console_sessions(person)
    ]
    items += [
        AccessEntry("REST token", f"{token.name}, with the scope {token.scope}", reverse("rest_tokens"))
        for token in rest_tokens.all_tokens().filter(user=person)
        if not token.is_expired
    ]
    items += map(_key_item, user_access.own_keys(person))
    identity = external_identities.find(person.issuer, person.subject)
    if identity is not None and identity.ldap_role and (person.is_active or person.suspended):
        items.append(AccessEntry("Role through LDAP", identity.ldap_role))
    for bucket in user_access.replicated_buckets(person):
        detail = bucket if person.can_sign_in else f"{bucket} (stopped)"
        items.append(
            AccessEntry("Replication rules", detail, reverse("admin:control_bucket_replication", args=[bucket]))
        )
    items += _session_items(person)
    issued = user_access.issued_credentials(person)
    for entry, expires in issued[:MAX_LINKS]:
        key = (entry.after or {}).get("access_key")
        kind = "Temporary credentials" if key else "Share link"
        items.append(AccessEntry(kind, f"{key or entry.target}, until {_time(expires)} at the latest"))
    if len(issued) > MAX_LINKS:
        items.append(AccessEntry("Older links and temporary credentials", f"{len(issued) - MAX_LINKS:,} more"))
    return items


def _session_items(person: AdminUser) -> list[AccessEntry]:
    sessions, items = user_access.sts_sessions(person), []
    for target, expires in sessions.values_list("target", "after__expires_at")[:MAX_SESSIONS]:
        items.append(
            AccessEntry("STS session", f"{target}, until {_time(datetime.fromisoformat(expires))} at the latest")
        )
    if len(items) == MAX_SESSIONS and (older := sessions.count() - MAX_SESSIONS) > 0:
        items.append(AccessEntry("Older STS sessions", f"{older:,} more"))
    return items


def _key_item(key: Credential) -> AccessEntry:
    detail = f"{key.access_key} of {key.app}{f' ({cause})' if (cause := obstacle(key)) else ''}"
    url = reverse("admin:control_credential_change", args=[key.pk])
    return AccessEntry("Service account" if key.service_account else "Access key", detail, url)


def _provider_status(person: AdminUser) -> str:
    identity, is_ldap = external_identities.find(person.issuer, person.subject), person.issuer == LDAP_ISSUER
    since = identity.unconfirmed_since if identity and person.is_active else None
    ending = (
        f" Unless they sign in, they are suspended by {_time(unconfirmed_people.deadline(since))}." if since else ""
    )
    if (current_config().ldap if is_ldap else current_config().oidc) is None:
        return f"This person's provider is no longer configured, so nothing checks whether they have left.{ending}"
    if not is_ldap and (identity is None or identity.sealed_grant is None):
        return f"Anvil has no refresh token for this person, so it cannot ask the provider about them.{ending}"
    checked = _time(identity.checked_at) if identity and identity.checked_at else "never"
    problem = f" The latest attempt failed: {identity.problem}" if identity and identity.problem else ""
    return f"Last checked with the provider: {checked}.{problem}{ending}"


def _time(value: datetime) -> str:
    return date_format(value, "DATETIME_FORMAT")
