"""Checks people against their identity provider in the background, and applies the result as a sign-in would.

Only a definite response changes anything at once. A person about whom there is none keeps their access for a limited
time, unless the provider is unavailable. Each check is claimed in the global database, so the nodes of all regions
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
from control.services.accounts import external_identities, external_users, unconfirmed_people
from control.services.accounts.external_users import ExternalPerson
from control.services.origin import AuditOrigin
from control.sign_in.provider_accounts import admit
from control.sign_in.provider_calls import AccountEnded, ProviderUnavailable, RefreshRefused, StatusUnknown
from control.sign_in_config import LDAP_ISSUER, RoleRule, SignInConfig, first_match
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import AccessDenied, DomainError

logger = logging.getLogger("control.sign_in.provider_checks")

CLAIM_LIFETIME: Final = timedelta(minutes=2)
"""The time for which no other node repeats an unfinished check. A refresh token may be valid only once."""
REFUSAL_LIMIT: Final = timedelta(days=1)
"""The time for which a provider that confirms others may refuse a person's token. Dex gives no other sign."""
REMOVED_PROVIDER_INTERVAL: Final = timedelta(hours=25)
"""This exceeds the longest interval between checks, so it never takes a turn from a node that has the provider."""
_LDAP_ACCOUNTS: Final = Q(issuer=LDAP_ISSUER)
_OIDC_ACCOUNTS: Final = ~Q(issuer__in=("", LDAP_ISSUER, external_users.ACCESS_KEY_ISSUER))
_SAME_PERSON: Final = Q(issuer=OuterRef("issuer"), subject=OuterRef("subject"))


class ProviderCheck(ABC):
    name: str

    def __init__(self, config: SignInConfig, interval: timedelta) -> None:
        self._config = config
        self._interval = interval

    @property
    def poll_seconds(self) -> float:
        """The interval at which to look for people who are due."""
        return min(10.0, self._interval.total_seconds())

    def due(self) -> list[int]:
        """Return the IDs of the identities to check, starting with the one that has waited longest."""
        accounts = AdminUser.objects.filter(self._accounts(), ~Exists(ExternalIdentity.objects.filter(_SAME_PERSON)))
        for issuer, subject in accounts.values_list("issuer", "subject"):
            external_identities.ensure(issuer, subject)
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
            problem = str(error).replace("\0", "")
            rows.update(attempted_at=timezone.now(), problem=problem)
            if problem != identity.problem:
                logger.warning("Cannot check %s: %r", identity, problem)
            if isinstance(error, ProviderUnavailable):
                return False
            if not isinstance(error, DecryptionError):
                self._limit_doubt(identity, error)
            return True
        rows.update(attempted_at=timezone.now(), checked_at=timezone.now(), problem="", unconfirmed_since=None)
        return True

    def _limit_doubt(self, identity: ExternalIdentity, error: DomainError) -> None:
        since, now = unconfirmed_people.record_doubt(identity), timezone.now()
        is_overdue = now >= unconfirmed_people.deadline(since)
        if not is_overdue and isinstance(error, RefreshRefused) and now - since >= REFUSAL_LIMIT:
            confirmed = ExternalIdentity.objects.filter(issuer=identity.issuer, problem="")
            is_overdue = confirmed.filter(checked_at__gt=since + REFUSAL_LIMIT).exists()
        if is_overdue:
            _suspend(identity, f"The provider has not confirmed the person since {since:%Y-%m-%d}.")
            unconfirmed_people.clear_doubt(identity.issuer, identity.subject)

    def _is_due(self) -> Q:
        return Q(attempted_at=None) | Q(attempted_at__lte=timezone.now() - self._interval)

    @abstractmethod
    def _accounts(self) -> Q:
        """Return the condition for the accounts that belong to this kind of provider."""

    def _select(self) -> Q:
        """Return the condition for the identities to check."""
        return Q(Exists(AdminUser.objects.filter(self._accounts(), _SAME_PERSON, is_active=True)))

    @abstractmethod
    def _check(self, identity: ExternalIdentity) -> None: ...


class LdapCheck(ProviderCheck):
    name = "ldap-check"

    def _accounts(self) -> Q:
        return _LDAP_ACCOUNTS

    def _select(self) -> Q:
        accounts = AdminUser.objects.filter(Q(is_active=True) | Q(suspended=True), issuer=LDAP_ISSUER)
        return Q(issuer=LDAP_ISSUER) & (Q(subject__in=accounts.values("subject")) | ~Q(ldap_role=""))

    def _check(self, identity: ExternalIdentity) -> None:
        from control.sign_in import ldap_directory  # noqa: PLC0415 - python-ldap is optional

        assert self._config.ldap is not None
        known_suspension = external_users.latest_suspension()
        doubt, person = None, None
        try:
            person = ldap_directory.look_up(self._config.ldap, identity.subject)
        except StatusUnknown as error:
            doubt, person = error, error.person
        except AccountEnded as ending:
            external_identities.record_ending(identity, ending.attributes)
        if person is not None and doubt is None:
            ldap_directory.require_reinstated(self._config.ldap, identity.subject)
        if identity.ldap_role:
            rule = ldap_directory.find_rule(self._config.ldap.sts_roles, person) if person else None
            external_identities.set_ldap_role(identity.subject, rule, origin=_origin(identity, "LDAP_STS_ROLES"))
        if person is None:
            _suspend(identity, "The directory entry is deleted, disabled, expired or outside LDAP_USER_FILTER.")
        elif (
            doubt is None or AdminUser.objects.filter(self._accounts(), subject=person.subject, is_active=True).exists()
        ):
            _update(person, ldap_directory.find_rule(self._config.roles, person), known_suspension)
        if doubt is not None:
            raise doubt


class OidcCheck(ProviderCheck):
    name = "oidc-check"

    def _accounts(self) -> Q:
        return _OIDC_ACCOUNTS

    def _check(self, identity: ExternalIdentity) -> None:
        from control.sign_in import oidc_client  # noqa: PLC0415 - Authlib is loaded only if it is used

        assert self._config.oidc is not None
        if identity.sealed_grant is None:
            raise AccessDenied("There is no refresh token for the person.")
        known_suspension = external_users.latest_suspension()
        person = oidc_client.look_up(self._config.oidc, identity)
        if person is None:
            _suspend(identity, "The provider has revoked the refresh token.")
            return
        # A refreshed ID token may omit the email address.
        emails = AdminUser.objects.filter(issuer=person.issuer, subject=person.subject).values_list("email", flat=True)
        rule = first_match(self._config.roles, lambda group: group in person.groups)
        _update(replace(person, email=person.email or emails.first() or ""), rule, known_suspension)


class RemovedProviderCheck(ProviderCheck):
    """Limits the access of the people whose kind of provider is no longer configured."""

    name = "removed-provider-check"

    @property
    def poll_seconds(self) -> float:
        return 3_600.0

    def _accounts(self) -> Q:
        return (Q() if self._config.ldap else _LDAP_ACCOUNTS) | (Q() if self._config.oidc else _OIDC_ACCOUNTS)

    def _check(self, identity: ExternalIdentity) -> None:
        raise AccessDenied(
            "It is no longer configured. Configure it again, or run `anvil admin users end-access NAME`."
        )


def configured_checks(config: SignInConfig, interval: timedelta) -> list[ProviderCheck]:
    checks = (
        (config.ldap, LdapCheck(config, interval)),
        (config.oidc, OidcCheck(config, interval)),
        (not (config.ldap and config.oidc), RemovedProviderCheck(config, REMOVED_PROVIDER_INTERVAL)),
    )
    return [check for is_needed, check in checks if is_needed]


def _update(person: ExternalPerson, rule: RoleRule | None, known_suspension: int) -> None:
    with suppress(AccessDenied):  # The refusal has already been applied to the account.
        admit(person, rule, "", known_suspension=known_suspension, create=False)


def _suspend(identity: ExternalIdentity, reason: str) -> None:
    person = ExternalPerson(identity.issuer, identity.subject, "", "", ())
    external_users.end_access(person, origin=_origin(identity, reason))


def _origin(identity: ExternalIdentity, reason: str) -> AuditOrigin:
    return AuditOrigin(f"provider:{identity.issuer[:120]}", reason)
