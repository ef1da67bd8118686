"""Applies the limit on failed sign-ins to Django's page for changing one's password, which checks the old one."""

from __future__ import annotations

from contextlib import suppress
from http import HTTPStatus

from django.contrib import admin, messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import redirect

from control.sign_in.attempts import TooManyAttempts, sign_in_attempt
from dataplane.errors import AccessDenied


def password_change_page(request: HttpRequest) -> HttpResponse:
    is_required = getattr(request.user, "must_change_password", False)
    if request.method != "POST":
        if is_required:
            messages.info(request, "Replace the password that you were sent with one that only you know.")
        return admin.site.password_change(request)
    if is_required and request.POST.get("new_password1") == request.POST.get("old_password"):
        messages.error(request, "The new password must differ from the old one.")
        return HttpResponseRedirect(request.path)
    try:
        with suppress(AccessDenied), sign_in_attempt(request, request.user.get_username()):
            response = admin.site.password_change(request)
            if response.status_code != HTTPStatus.FOUND:  # The form is shown again, with its errors.
                raise AccessDenied("The password was not changed.")
    except TooManyAttempts as error:
        messages.error(request, str(error))
        return HttpResponseRedirect(request.path)
    return redirect("admin:index") if is_required and response.status_code == HTTPStatus.FOUND else response
