"""Checks passwords, access keys and second-factor codes, for the console and for `/api/v1/token/`.

Call these functions inside `attempts.sign_in_attempt`.
"""

from __future__ import annotations

from django.contrib.auth import authenticate
from django.http import HttpRequest

from control.deployment import get_deployment
from control.models import AdminUser
from control.request_ids import request_id_of
from control.services.accounts import external_users, second_factors
from control.services.origin import AuditOrigin
from control.sign_in.attempts import TooManyAttempts
from dataplane.errors import AccessDenied


def check_password(request: HttpRequest, name: str, password: str) -> AdminUser | None:
    """Return the user with this name and password, or with this access key and secret, or else None.

    If the user has a second factor, the caller must also call `check_code`.
    """
    # Access keys are tried first, so that a valid secret key is never sent to an LDAP server.
    user = external_users.member_for_access_key(
        name, password, key_ring=get_deployment().key_ring, origin=audit_origin(request, name)
    ) or authenticate(request, username=name, password=password)
    if user is not None and not user.can_sign_in:
        raise AccessDenied(f"The account {user.username!r} or its tenant is disabled. Ask an administrator.")
    return user


def check_code(request: HttpRequest, user: AdminUser, code: str) -> None:
    """Use up a second-factor code. Raises `AccessDenied`, `TooManyAttempts` or `Unavailable`."""
    origin = audit_origin(request, user.username)
    try:
        second_factors.verify(user, code, key_ring=get_deployment().key_ring, origin=origin)
    except second_factors.CodesDelayed as error:
        raise TooManyAttempts(error.wait_seconds, "Too many codes were wrong. Recovery codes still work.") from None


def audit_origin(request: HttpRequest, username: str) -> AuditOrigin:
    return AuditOrigin(actor=f"user:{username}", request_id=request_id_of(request))
