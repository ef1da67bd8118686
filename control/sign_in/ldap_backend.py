"""The authentication backend that lets people enter their LDAP name and password in the console's sign-in form."""

from __future__ import annotations

import re
from typing import Any

from django.contrib.auth.backends import BaseBackend, ModelBackend
from django.http import HttpRequest

from control.deployment import get_deployment
from control.models import AdminUser, Credential, Role
from control.request_ids import request_id_of
from control.services.accounts import credentials, external_users, unconfirmed_people
from control.sign_in.provider_accounts import admit, current_config

_GENERATED_KEY = re.compile(r"app_[0-9a-f]{32}|AKIA[A-Z2-7]{16}")


class LdapBackend(BaseBackend):
    def authenticate(
        self, request: HttpRequest | None, username: str | None = None, password: str | None = None, **_: Any
    ) -> AdminUser | None:
        """Return the person's account, or None for a wrong name or password.

        Any other failure raises a `DomainError`, which the form displays.
        """
        config = current_config()
        if config.ldap is None or not config.roles or not username or not password or _is_local(username, password):
            return None
        from control.sign_in import ldap_directory  # noqa: PLC0415 - python-ldap is optional

        known_suspension = external_users.latest_suspension()
        person = ldap_directory.authenticate(config.ldap, username, password)
        if person is None:
            return None
        ldap_directory.require_reinstated(config.ldap, person.subject)
        unconfirmed_people.clear_doubt(person.issuer, person.subject)
        rule = ldap_directory.find_rule(config.roles, person)
        return admit(person, rule, request_id_of(request) if request else "", known_suspension=known_suspension)

    def get_user(self, user_id: Any) -> Any:
        return ModelBackend().get_user(user_id) if current_config().ldap else None


def _is_local(username: str, password: str) -> bool:
    """Return whether the name is a local administrator or an access key, whose secrets the directory must not see.

    Tenants choose the names of members and access keys, and must not lock a person out by taking their name. A chosen
    key therefore counts only with its secret. A member's correct password is accepted before this backend is asked.
    """
    if AdminUser.objects.filter(username=username, issuer="", is_active=True).exclude(role=Role.MEMBER).exists():
        return True
    key = Credential.objects.filter(access_key=username).first()
    return key is not None and (
        _GENERATED_KEY.fullmatch(username) is not None
        or credentials.has_secret(key, password, key_ring=get_deployment().key_ring)
    )
