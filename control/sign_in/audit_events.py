"""Reports console sign-ins and requests for REST tokens to the audit trail."""

from __future__ import annotations

from typing import Any

from django.contrib.auth.signals import user_logged_in
from django.dispatch import receiver
from django.http import HttpRequest

from control.models import AdminUser
from control.request_ids import request_id_of
from dataplane.telemetry.auth_events import AUTH_EVENTS, AuthEvent, AuthKind


def report_success(request: HttpRequest, user: AdminUser, kind: AuthKind) -> None:
    event = AuthEvent(
        kind,
        actor=f"user:{user.username}",
        target=user.username,
        tenant=user.tenant_name,
        request_id=request_id_of(request),
        details={"provider": user.issuer or "local", "role": str(user.role), "second_factor": user.has_second_factor},
    )
    AUTH_EVENTS.add(event)


def report_failure(request: HttpRequest, error: str, username: str = "", kind: AuthKind = AuthKind.SIGN_IN) -> None:
    event = AuthEvent(
        kind,
        failed=True,
        claimed_name=username.strip()[:256],
        request_id=request_id_of(request),
        details={"error": error[:256], "path": request.path},
    )
    AUTH_EVENTS.add(event)


@receiver(user_logged_in)
def _report_sign_in(request: HttpRequest, user: AdminUser, **_: Any) -> None:
    report_success(request, user, AuthKind.SIGN_IN)
