"""The console's views, authentication backend and template context for single sign-on with OpenID Connect."""

from __future__ import annotations

import logging
from typing import Any, Final
from urllib.parse import urlencode

from django.contrib import auth, messages
from django.contrib.auth.backends import BaseBackend, ModelBackend
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import path, reverse
from django.utils.http import url_has_allowed_host_and_scheme
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET

from control.request_ids import request_id_of
from control.services.accounts import external_users
from control.sign_in import oidc_grants
from control.sign_in.audit_events import report_failure
from control.sign_in.provider_accounts import admit, current_config, limit_pending_session
from control.sign_in_config import CALLBACK_PATH, START_PATH, OidcConfig, first_match
from dataplane.errors import DomainError

logger = logging.getLogger("control.sign_in.oidc")

BACKEND: Final = "control.sign_in.oidc.OidcBackend"


class OidcBackend(BaseBackend):
    """Loads the users of single sign-on sessions. Turning single sign-on off ends those sessions."""

    def get_user(self, user_id: Any) -> Any:
        return ModelBackend().get_user(user_id) if current_config().oidc else None


def template_context(request: HttpRequest) -> dict[str, Any]:
    """Provide `sign_in_provider`, with the name and URL for the button. It never contacts the provider."""
    config = current_config().oidc
    if config is None:
        return {}
    # Start at the callback's origin. Otherwise, the browser would not send the session cookie to the callback.
    url = f"{config.console_origin}{START_PATH}?{urlencode({'next': _next_url(request)})}"
    return {"sign_in_provider": {"name": config.display_name, "url": url}}


@require_GET
@never_cache
def start(request: HttpRequest) -> HttpResponse:
    return _to_provider(request, _require_config(), _next_url(request))


def _to_provider(request: HttpRequest, config: OidcConfig, next_url: str, *, offline: bool = True) -> HttpResponse:
    from control.sign_in import oidc_client  # noqa: PLC0415 - Authlib is loaded only if it is used

    try:
        url = oidc_client.authorization_url(request, config, next_url, offline=offline)
    except DomainError as error:
        return _back_to_form(request, error, next_url)
    limit_pending_session(request)
    return HttpResponseRedirect(url)


@require_GET
@never_cache
def callback(request: HttpRequest) -> HttpResponse:
    config, next_url = _require_config(), reverse("admin:index")
    from control.sign_in import oidc_client  # noqa: PLC0415 - Authlib is loaded only if it is used

    known_suspension = external_users.latest_suspension()
    try:
        person, next_url, grant, needs_consent = oidc_client.verify_callback(request, config)
        rule = first_match(current_config().roles, lambda group: group in person.groups)
        if rule is not None and needs_consent:
            return HttpResponseRedirect(oidc_client.authorization_url(request, config, next_url, consent=True))
        user = admit(person, rule, request_id_of(request), known_suspension=known_suspension)
        oidc_grants.store(person, grant)
    except oidc_client.OfflineAccessRefused as refusal:
        return _to_provider(request, config, refusal.next_url, offline=False)
    except DomainError as error:
        return _back_to_form(request, error, next_url)
    auth.login(request, user, backend=BACKEND)
    return HttpResponseRedirect(next_url)


def _require_config() -> OidcConfig:
    config = current_config().oidc
    if config is None:
        raise Http404("Single sign-on is not configured.")
    return config


def _next_url(request: HttpRequest) -> str:
    url = request.GET.get("next", "")
    is_local = url.startswith("/") and url_has_allowed_host_and_scheme(url, allowed_hosts=None)
    return url if is_local else reverse("admin:index")


def _back_to_form(request: HttpRequest, error: DomainError, next_url: str) -> HttpResponse:
    logger.warning("A single sign-on attempt failed: %r", str(error))
    report_failure(request, str(error))
    messages.error(request, str(error))
    return HttpResponseRedirect(f"{reverse('admin:login')}?{urlencode({'next': next_url})}")


urlpatterns = [path(START_PATH.lstrip("/"), start), path(CALLBACK_PATH.lstrip("/"), callback)]
