"""The URL configuration of the admin listener: the console and the REST API."""

from __future__ import annotations

from django.contrib import admin
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import include, path
from django.views.generic import RedirectView

from control.sign_in.page import code_page, sign_in_page
from control.sign_in.password_change_page import password_change_page
from control.sign_in.second_factor_page import second_factor_page

# Autodiscover here, so that only processes that serve the console load it.
admin.autodiscover()

handler500 = "control.api.problems.server_error"


def _not_found(request: HttpRequest, target: str) -> HttpResponse:
    raise Http404


urlpatterns = [
    path("", RedirectView.as_view(pattern_name="admin:index")),
    path("admin/login/", sign_in_page),
    path("admin/login/code/", code_page, name="sign_in_code"),
    path("admin/password_change/", admin.site.admin_view(password_change_page)),
    path("admin/second-factor/", second_factor_page, name="second_factor"),
    path("admin/tokens/", include("control.admin.members.rest_tokens")),
    path("", include("control.sign_in.oidc")),
    # Django's "view on site" route loads any row of any model. The console does not use it.
    path("admin/r/<path:target>", admin.site.admin_view(_not_found)),
    path("admin/", admin.site.urls),
    path("api/v1/", include("control.api.urls")),
]
