"""Checks people against their identity provider in the background, and applies the result as a sign-in would.

Only a definite response changes anything. Each check is claimed in the global database, so the nodes of all regions
share the work.
"""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import Final

from django.db.models import Exists, F, OuterRef, Q
from django.utils import timezone

from control.models import AdminUser, ExternalIdentity
from control.services.accounts import external_identities, external_users
from control.services.accounts.external_users import ExternalPerson
from control.services.origin import AuditOrigin
from control.sign_in.provider_accounts import admit
from control.sign_in.provider_calls import ProviderUnavailable
from control.sign_in_config import LDAP_ISSUER, RoleRule, SignInConfig, first_match
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import AccessDenied, DomainError

logger = logging.getLogger("control.sign_in.provider_checks")

CLAIM_LIFETIME: Final = timedelta(minutes=2)
"""The time for which no other node repeats an unfinished check. A refresh token may be valid only once."""
_SAME_PERSON: Final = Q(issuer=OuterRef("issuer"), subject=OuterRef("subject"))


class ProviderCheck(ABC):
    name: str

    def __init__(self, config: SignInConfig, interval: timedelta) -> None:
        self._config = config
        self._interval = interval

    def due(self) -> list[int]:
        """Return the IDs of the identities to check, starting with the one that has waited longest."""
        rows = ExternalIdentity.objects.filter(self._select(), self._is_due())
        return list(rows.order_by(F("attempted_at").asc(nulls_first=True)).values_list("pk", flat=True))

    def run(self, identity_id: int) -> bool:
        """Check one person, unless another node does. Return False if the provider is unavailable."""
        rows = ExternalIdentity.objects.filter(pk=identity_id)
        if not rows.filter(self._select(), self._is_due()).update(attempted_at=timezone.now() + CLAIM_LIFETIME):
            return True
        identity = rows.get()
        try:
            self._check(identity)
        except (DomainError, DecryptionError) as error:
            rows.update(attempted_at=timezone.now(), problem=str(error).replace("\0", ""))
            logger.warning("Cannot check %s, whose access is unchanged: %r", identity, str(error))
            return not isinstance(error, ProviderUnavailable)
        rows.update(attempted_at=timezone.now(), checked_at=timezone.now(), problem="")
        return True

    def _is_due(self) -> Q:
        return Q(attempted_at=None) | Q(attempted_at__lte=timezone.now() - self._interval)

    @abstractmethod
    def _select(self) -> Q:
        """Return the condition for the identities that this provider can check."""

    @abstractmethod
    def _check(self, identity: ExternalIdentity) -> None: ...


class LdapCheck(ProviderCheck):
    name = "ldap-check"

    def due(self) -> list[int]:
        accounts = AdminUser.objects.filter(~Exists(ExternalIdentity.objects.filter(_SAME_PERSON)), issuer=LDAP_ISSUER)
        for subject in accounts.values_list("subject", flat=True):
            external_identities.ensure(LDAP_ISSUER, subject)
        return super().due()

    def _select(self) -> Q:
        accounts = AdminUser.objects.filter(Q(is_active=True) | Q(suspended=True), issuer=LDAP_ISSUER)
        return Q(issuer=LDAP_ISSUER) & (Q(subject__in=accounts.values("subject")) | ~Q(ldap_role=""))

    def _check(self, identity: ExternalIdentity) -> None:
        from control.sign_in import ldap_directory  # noqa: PLC0415 - python-ldap is optional

        assert self._config.ldap is not None
        known_suspension = external_users.latest_suspension()
        person = ldap_directory.look_up(self._config.ldap, identity.subject)
        if identity.ldap_role:
            rule = ldap_directory.find_rule(self._config.ldap.sts_roles, person) if person else None
            external_identities.set_ldap_role(identity.subject, rule, origin=_origin(identity, "LDAP_STS_ROLES"))
        if person is None:
            _suspend(identity, "The directory entry is deleted, disabled or outside LDAP_USER_FILTER.")
        else:
            _update(person, ldap_directory.find_rule(self._config.roles, person), known_suspension)


class OidcCheck(ProviderCheck):
    name = "oidc-check"

    def _select(self) -> Q:
        return Q(Exists(AdminUser.objects.filter(_SAME_PERSON, is_active=True)), sealed_grant__isnull=False)

    def _check(self, identity: ExternalIdentity) -> None:
        from control.sign_in import oidc_client  # noqa: PLC0415 - Authlib is loaded only if it is used

        assert self._config.oidc is not None
        known_suspension = external_users.latest_suspension()
        person = oidc_client.look_up(self._config.oidc, identity)
        if person is None:
            _suspend(identity, "The provider has revoked the refresh token.")
            return
        # A refreshed ID token may omit the email address.
        emails = AdminUser.objects.filter(issuer=person.issuer, subject=person.subject).values_list("email", flat=True)
        rule = first_match(self._config.roles, lambda group: group in person.groups)
        _update(replace(person, email=person.email or emails.first() or ""), rule, known_suspension)


def configured_checks(config: SignInConfig, interval: timedelta) -> list[ProviderCheck]:
    checks = ((config.ldap, LdapCheck(config, interval)), (config.oidc, OidcCheck(config, interval)))
    return [check for provider, check in checks if provider is not None]


def _update(person: ExternalPerson, rule: RoleRule | None, known_suspension: int) -> None:
    with suppress(AccessDenied):  # The refusal has already been applied to the account.
        admit(person, rule, "", known_suspension=known_suspension, create=False)


def _suspend(identity: ExternalIdentity, reason: str) -> None:
    person = ExternalPerson(identity.issuer, identity.subject, "", "", ())
    external_users.end_access(person, origin=_origin(identity, reason))


def _origin(identity: ExternalIdentity, reason: str) -> AuditOrigin:
    return AuditOrigin(f"provider:{identity.issuer[:120]}", reason)
