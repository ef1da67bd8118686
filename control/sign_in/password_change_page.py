"""The page for changing one's password. It checks the old one, so the limit on failed sign-ins applies."""

from __future__ import annotations

from contextlib import suppress
from http import HTTPStatus
from typing import Any

from django.contrib import admin, messages
from django.contrib.auth import update_session_auth_hash
from django.contrib.auth.views import PasswordChangeView
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseBase, HttpResponseRedirect
from django.shortcuts import redirect
from unfold.forms import AdminOwnPasswordChangeForm

from control.request_ids import request_id_of
from control.services.accounts import admin_users, second_factors
from control.services.origin import AuditOrigin
from control.sign_in.attempts import TooManyAttempts, sign_in_attempt
from dataplane.errors import AccessDenied, DomainError


class _PasswordChangeView(PasswordChangeView):
    """Saves only the password. Django's view saves every column, which would undo a concurrent change."""

    form_class = AdminOwnPasswordChangeForm

    def form_valid(self, form: Any) -> HttpResponse:
        try:
            with transaction.atomic():
                admin_users.lock(form.user)  # It takes all locks of `set_password`, in their order.
                user = second_factors.lock_unchanged(form.user)
                origin = AuditOrigin(f"user:{user.username}", request_id=request_id_of(self.request))
                user = admin_users.set_password(user, password=form.cleaned_data["new_password1"], origin=origin)
        except DomainError as error:
            form.add_error("old_password", str(error))
            return self.form_invalid(form)
        update_session_auth_hash(self.request, user)
        return redirect("admin:password_change_done")


def password_change_page(request: HttpRequest) -> HttpResponseBase:
    request.current_app = admin.site.name
    view = _PasswordChangeView.as_view(extra_context=admin.site.each_context(request))
    is_required = getattr(request.user, "must_change_password", False)
    if request.method != "POST":
        if is_required:
            messages.info(request, "Replace the password that you were sent with one that only you know.")
        return view(request)
    if (new := request.POST.get("new_password1")) and new == request.POST.get("old_password"):
        messages.error(request, "The new password must differ from the old one.")
        return HttpResponseRedirect(request.path)
    try:
        with suppress(AccessDenied), sign_in_attempt(request, request.user.get_username()):
            response = view(request)
            if response.status_code != HTTPStatus.FOUND:  # The form is shown again, with its errors.
                raise AccessDenied("The password was not changed.")
    except TooManyAttempts as error:
        messages.error(request, str(error))
        return HttpResponseRedirect(request.path)
    return redirect("admin:index") if is_required and response.status_code == HTTPStatus.FOUND else response
