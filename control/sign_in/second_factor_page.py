"""The page on which users set up their second factor, renew their recovery codes or turn it off."""

from __future__ import annotations

import base64
import secrets
import textwrap
from contextlib import suppress
from typing import Final
from urllib.parse import quote

from django.contrib import messages
from django.contrib.auth import update_session_auth_hash
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.http.request import split_domain_port
from django.urls import reverse
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters

from control.deployment import get_deployment
from control.models import AdminUser
from control.services.accounts import second_factors
from control.sign_in.credentials import audit_origin, check_code
from control.sign_in.forms import ConfirmationForm
from control.sign_in.page import signed_in_user
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import AccessDenied, EncryptionKeyMissing

_TITLE: Final = "Second factor"
_NEW_SECRET: Final = "new_second_factor"  # noqa: S105 - a session key


@never_cache
@sensitive_post_parameters()
def second_factor_page(request: HttpRequest) -> HttpResponse:
    user = signed_in_user(request)
    if user is None:
        return HttpResponseRedirect(reverse("admin:login", query={"next": request.path}))
    form = ConfirmationForm(request)
    if user.issuer:
        return form.response("second_factor.html", _TITLE)
    actions = ("renew", "disable") if user.has_second_factor else ("enable",)
    if request.method == "POST" and request.POST.get("action") not in actions:  # The form was sent a second time.
        return HttpResponseRedirect(request.path)
    if response := form.attempt(user.username, lambda: _apply(request, user, form)):
        return response
    setup = {} if user.has_second_factor else _setup_context(request, user)
    return form.response("second_factor.html", _TITLE, **setup)


def _apply(request: HttpRequest, user: AdminUser, form: ConfirmationForm) -> HttpResponse:
    password, code = form.cleaned_data["password"], form.cleaned_data["code"]
    origin, key_ring = audit_origin(request, user.username), get_deployment().key_ring
    if not user.check_password(password):
        raise AccessDenied("The password is wrong.")
    if user.has_second_factor:
        check_code(request, user, code)
        if request.POST["action"] == "disable":
            update_session_auth_hash(request, second_factors.disable(user, origin=origin))
            messages.success(request, "The second factor is turned off. You can delete its entry from your app.")
            return HttpResponseRedirect(request.path)
        codes = second_factors.renew_recovery_codes(user, origin=origin)
    else:
        secret = _new_secret(request, user)
        codes = second_factors.enable(
            user, secret=secret, code=code, password=password, key_ring=key_ring, origin=origin
        )
        del request.session[_NEW_SECRET]
    update_session_auth_hash(request, user)
    return form.response("second_factor.html", _TITLE, recovery_codes="\n".join(codes))


def _new_secret(request: HttpRequest, user: AdminUser) -> bytes:
    """Return the secret that is being set up. The session holds it encrypted, so a reload shows the same QR code."""
    key_ring, context = get_deployment().key_ring, f"new-second-factor:{user.pk}"
    if saved := request.session.get(_NEW_SECRET):
        with suppress(EncryptionKeyMissing, DecryptionError):
            return key_ring.open(saved[0], bytes.fromhex(saved[1]), context)
    secret = secrets.token_bytes(second_factors.SECRET_BYTES)
    key_id, sealed = key_ring.seal(secret, context)
    request.session[_NEW_SECRET] = [key_id, sealed.hex()]
    return secret


def _setup_context(request: HttpRequest, user: AdminUser) -> dict[str, str]:
    import segno  # noqa: PLC0415 - only this page needs it

    key = base64.b32encode(_new_secret(request, user)).decode()
    # The host distinguishes several deployments in one app. A colon would be read as the end of the issuer.
    account = f"{user.username}@{split_domain_port(request.get_host())[0]}".replace(":", "-")
    uri = f"otpauth://totp/Anvil:{quote(account)}?secret={key}&issuer=Anvil"
    image = segno.make_qr(uri).svg_data_uri(scale=5, light="#fff")
    return {"setup_key": " ".join(textwrap.wrap(key, 4)), "setup_uri": uri, "qr_code": image}
