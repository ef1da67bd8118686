"""The console's sign-in page, and the page that then asks for the code of a second factor.

Between the two, the session is anonymous. It only records whose password was correct.
"""

from __future__ import annotations

from typing import Final

from django.contrib import messages
from django.contrib.auth import login
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils import timezone
from django.utils.http import url_has_allowed_host_and_scheme
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters

from control.models import AdminUser
from control.sign_in.credentials import check_code, check_password
from control.sign_in.forms import CodeForm, SignInForm
from dataplane.errors import AccessDenied

CODE_SECONDS: Final = 300
"""The time that a user has to enter the code after the password."""
_PENDING: Final = "pending_sign_in"
_LOCAL_BACKEND: Final = "django.contrib.auth.backends.ModelBackend"


@never_cache
@sensitive_post_parameters()
def sign_in_page(request: HttpRequest) -> HttpResponse:
    if request.method == "GET" and signed_in_user(request) is not None:
        return HttpResponseRedirect(reverse("admin:index"))
    form = SignInForm(request)

    def submit() -> HttpResponse:
        user = check_password(request, form.cleaned_data["username"], form.cleaned_data["password"])
        if user is None:
            raise AccessDenied("The user name and password, or the access key and secret key, do not match.")
        if not user.has_second_factor:
            return _start_session(request, user)
        request.session.flush()
        expires = timezone.now().timestamp() + CODE_SECONDS
        request.session[_PENDING] = [user.pk, user.get_session_auth_hash(), expires]
        return HttpResponseRedirect(reverse("sign_in_code", query={"next": _next_url(request)}))

    response = form.attempt(request.POST.get("username", ""), submit)
    return response or form.response("password.html", "Sign in", next=_next_url(request))


@never_cache
@sensitive_post_parameters()
def code_page(request: HttpRequest) -> HttpResponse:
    user, start_url = _pending_user(request), reverse("admin:login", query={"next": _next_url(request)})
    if user is None:
        if signed_in_user(request) is None:
            messages.warning(request, "The sign-in has expired. Enter your password again.")
        return HttpResponseRedirect(start_url)
    form = CodeForm(request)

    def submit() -> HttpResponse:
        before = len(user.otp_recovery_hashes or ())
        check_code(request, user, form.cleaned_data["code"])
        if (left := len(user.otp_recovery_hashes or ())) < before:
            advice = "To get new ones, choose Second factor in your account menu."
            messages.warning(request, f"You used a recovery code and have {left} left. {advice}")
        return _start_session(request, user)

    response = form.attempt(user.username, submit)
    return response or form.response("code.html", "Enter your code", username=user.username, start_url=start_url)


def signed_in_user(request: HttpRequest) -> AdminUser | None:
    user = request.user
    return user if isinstance(user, AdminUser) and user.can_sign_in else None


def _pending_user(request: HttpRequest) -> AdminUser | None:
    """Return the user whose password was recently given in this session, unless the account has changed since."""
    user_id, auth_hash, expires = request.session.get(_PENDING, (0, "", 0))
    user = AdminUser.objects.filter(pk=user_id).first() if timezone.now().timestamp() < expires else None
    return user if user is not None and user.can_sign_in and user.get_session_auth_hash() == auth_hash else None


def _start_session(request: HttpRequest, user: AdminUser) -> HttpResponse:
    request.session.pop(_PENDING, None)
    login(request, user, getattr(user, "backend", _LOCAL_BACKEND))
    return HttpResponseRedirect(_next_url(request))


def _next_url(request: HttpRequest) -> str:
    url = request.POST.get("next") or request.GET.get("next", "")
    is_safe = url_has_allowed_host_and_scheme(url, request.get_host(), require_https=request.is_secure())
    return url if is_safe else reverse("admin:index")
