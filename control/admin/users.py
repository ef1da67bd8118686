"""Console pages for managing console users."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import admin
from django.contrib.auth.admin import Group  # type: ignore[attr-defined]  # The import registers its page.
from django.db.models import QuerySet
from django.http import HttpRequest, HttpResponse
from django.urls import URLPattern, path
from rest_framework.authtoken.admin import TokenProxy  # type: ignore[attr-defined]  # The import registers its page.
from unfold.widgets import UnfoldAdminPasswordWidget, UnfoldBooleanWidget

from control.admin.base import ConsoleAdmin, ServiceForm
from control.admin.members.user_access import user_access_page
from control.admin.standing import StandingColumn
from control.models import AdminUser, App, Role
from control.services.accounts import admin_users, apps, second_factors
from control.services.origin import AuditOrigin

admin.site.unregister(Group)  # Permissions come from roles, so groups have no effect.
admin.site.unregister(TokenProxy)  # This page would show all tokens to every viewer, including those of super admins.


_HELP = {"tenant": "Required for a tenant admin or member. A member sees only the buckets that they are given."}


class UserAddForm(ServiceForm):
    password = forms.CharField(widget=UnfoldAdminPasswordWidget(attrs={"autocomplete": "new-password"}), strip=False)

    class Meta:
        model = AdminUser
        fields = ["username", "email", "role", "tenant"]
        help_texts = _HELP

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> AdminUser:
        return admin_users.create(
            given["username"],
            password=given["password"],
            role=Role(given["role"]),
            email=given["email"],
            tenant=given["tenant"],
            origin=origin,
        )


class UserChangeForm(ServiceForm):
    new_password = forms.CharField(
        widget=UnfoldAdminPasswordWidget(attrs={"autocomplete": "new-password"}),
        strip=False,
        required=False,
        help_text="Leave empty to keep the password. A new one ends the user's sessions and REST tokens.",
    )
    reset_otp = forms.BooleanField(
        label="Remove the second factor",
        widget=UnfoldBooleanWidget,
        required=False,
        help_text="For a user who has lost the device and the recovery codes. The password alone then signs them in.",
    )

    class Meta:
        model = AdminUser
        fields = ["email", "role", "tenant", "is_active"]
        help_texts = _HELP

    def change(self, row: AdminUser, given: dict[str, Any], origin: AuditOrigin) -> AdminUser:
        self.check_conflict(admin_users.lock(row))
        if given["reset_otp"]:
            second_factors.reset(row, origin=origin)
        if given["new_password"]:
            admin_users.set_password(row, password=given["new_password"], origin=origin)
        return admin_users.update(
            row,
            role=Role(given["role"]),
            email=given["email"],
            is_active=given["is_active"],
            tenant=given["tenant"],
            origin=origin,
        )


@admin.register(AdminUser)
class AdminUserAdmin(StandingColumn, ConsoleAdmin):
    list_display = ("username", "email", "role", "tenant", "signs_in_with", "standing", "last_login")
    list_select_related = ("tenant", "app__tenant", "credential__app__tenant")
    list_filter = ("role", "is_active")
    search_fields = ("username", "email")
    readonly_fields = (
        "username",
        "email",
        "role",
        "tenant",
        "is_active",
        "standing",
        "signs_in_with",
        "subject",
        "groups_at_provider",
        "app",
        "last_login",
        "date_joined",
    )
    add_form_class = UserAddForm
    change_form_class = UserChangeForm
    removable = True
    deletion_warning = "The keys, share links and replication rules of this person stop working."
    change_form_outer_before_template = "control/admin/user_before.html"

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(self.access_view)
        return [path("<int:pk>/access/", view, name="control_adminuser_access"), *super().get_urls()]

    def access_view(self, request: HttpRequest, pk: int) -> HttpResponse:
        return user_access_page(self, request, pk)

    @admin.display(description="Signs in with")
    def signs_in_with(self, user: AdminUser) -> str:
        return user.issuer or ("password and second factor" if user.has_second_factor else "password")

    @admin.display(description="Provider groups")
    def groups_at_provider(self, user: AdminUser) -> str:
        return ", ".join(user.provider_groups or ()) or "none"

    def deleted_with(self, row: AdminUser) -> list[QuerySet[Any]]:
        app = admin_users.own_app(row)
        return [] if app is None else [App.objects.filter(pk=app.pk), apps.members_deleted_with(app)]

    def remove(self, row: AdminUser, origin: AuditOrigin) -> None:
        admin_users.delete(row, origin=origin)
