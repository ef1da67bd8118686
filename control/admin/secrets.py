"""Displays a new secret once, in the response to the POST that created it, without saving it in the session."""

from __future__ import annotations

from typing import Any

from django.contrib.admin import ModelAdmin
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import reverse

from control.admin.getting_started import setup_context
from control.services.accounts.credentials import IssuedCredential
from control.services.accounts.webhooks import IssuedWebhook

IssuedSecret = IssuedCredential | IssuedWebhook


def render_secret(
    admin: ModelAdmin,  # type: ignore[type-arg]
    request: HttpRequest,
    issued: IssuedSecret,
    *,
    back_url: str,
) -> HttpResponse:
    title, values = _title_and_values(issued)
    context = {
        **admin.admin_site.each_context(request),
        "title": title,
        "values": values,
        "back_url": back_url,
        "opts": admin.opts,
        **_next_steps(request, issued),
    }
    # The admin site forbids caching of all its pages.
    return TemplateResponse(request, "control/admin/secret_shown_once.html", context)


def _next_steps(request: HttpRequest, issued: IssuedSecret) -> dict[str, Any]:
    """Return the context for client setup instructions that include the new credential.

    If the app has no grants, it includes a link for adding one first, because its requests would be denied.
    """
    if isinstance(issued, IssuedWebhook):
        return {}
    app = issued.credential.app
    grant_url = (
        ""
        if app.grants.exists() or app.access_entries.exists()
        else f"{reverse('admin:control_grant_add')}?app={app.pk}"
    )
    return {
        **setup_context(request, access_key=issued.access_key, secret_key=issued.secret_key),
        "grant_url": grant_url,
    }


def _title_and_values(issued: IssuedSecret) -> tuple[str, list[tuple[str, str, str]]]:
    """Return the page title and the values to display, each as element ID, label and value."""
    if isinstance(issued, IssuedWebhook):
        return f"Webhook {issued.webhook}", [("webhook-secret", "Signing secret", issued.secret)]
    app = issued.credential.app
    return f"Credential of {app.tenant.name}/{app.name}", [
        ("client-id", "Access key (client ID)", issued.access_key),
        ("client-secret", "Secret key (client secret)", issued.secret_key),
    ]
