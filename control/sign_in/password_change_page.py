"""Applies the limit on failed sign-ins to Django's page for changing one's password, which checks the old one."""

from __future__ import annotations

from contextlib import suppress
from http import HTTPStatus

from django.contrib import admin, messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from control.sign_in.attempts import TooManyAttempts, sign_in_attempt
from dataplane.errors import AccessDenied


def password_change_page(request: HttpRequest) -> HttpResponse:
    if request.method != "POST":
        return admin.site.password_change(request)
    try:
        with suppress(AccessDenied), sign_in_attempt(request, request.user.get_username()):
            response = admin.site.password_change(request)
            if response.status_code != HTTPStatus.FOUND:  # The form is shown again, with its errors.
                raise AccessDenied("The password was not changed.")
    except TooManyAttempts as error:
        messages.error(request, str(error))
        return HttpResponseRedirect(request.path)
    return response
