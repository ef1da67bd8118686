"""The page that gives someone access to a bucket or folder, and lists and removes such access."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any, Final

from django import forms
from django.contrib import messages
from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.http.response import HttpResponseBase
from django.shortcuts import get_object_or_404
from django.template.response import TemplateResponse
from django.urls import reverse
from django.utils import timezone
from django.views.generic import View

from control.admin.base import origin_of
from control.admin.confirmation import Confirmation, confirmation_page, is_confirmed
from control.admin.form_errors import error_text
from control.admin.object_browser.bucket_tabs import tab_links
from control.admin.object_browser.views import FolderLink
from control.models import AccessLevel, Bucket, BucketPhase
from control.services.accounts import bucket_access
from control.services.accounts.bucket_access import GivenAccess, RecipientKind
from control.services.buckets import public_folders
from dataplane.errors import DomainError, NoSuchResource

ENTRIES_PER_PAGE: Final = 100
MAX_SUGGESTIONS: Final = 500
_RECIPIENTS: Final = {
    RecipientKind.NEW_USER: ("A new person", "User name", "The account gets a password, which is shown once."),
    RecipientKind.USER: ("An existing person", "User name", "A member of this bucket's tenant."),
    RecipientKind.INVITATION: (
        "A person, by invitation link",
        "Who is the link for?",
        "For someone who uses single sign-on or LDAP. The first member to accept the link gets the access.",
    ),
    RecipientKind.GROUP: (
        "A group of the identity provider",
        "Group name",
        "Write it exactly as the provider reports it. Membership follows the provider.",
    ),
    RecipientKind.APP: ("An app", "App name", "The access applies to all of its access keys."),
}
"""For each kind of recipient: the choice, and the label and help text of the name field."""


class GiveAccessForm(forms.Form):
    recipient_type = forms.ChoiceField(choices=[(kind.value, kind.value) for kind in RecipientKind])
    recipient = forms.CharField()
    folder = forms.CharField(required=False, strip=False)
    access = forms.ChoiceField(choices=AccessLevel.choices)


class GiveAccessView(View):
    admin: ModelAdmin[Any] | None = None
    bucket: Bucket
    may_change = False

    def dispatch(self, request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        assert self.admin is not None
        if not self.admin.has_view_permission(request):
            raise PermissionDenied
        rows = self.admin.get_queryset(request).exclude(state=BucketPhase.CREATING)
        self.bucket = get_object_or_404(rows, name=kwargs.pop("name"))
        self.may_change = self.admin.has_change_permission(request, self.bucket)
        return super().dispatch(request, *args, **kwargs)

    def get(self, request: HttpRequest) -> HttpResponse:
        return self._render({})

    def post(self, request: HttpRequest) -> HttpResponse:
        if not self.may_change:
            raise PermissionDenied
        try:
            if "publish" in request.POST:
                return self._publish(request.POST["publish"])
            if "unpublish" in request.POST:
                return self._unpublish(request.POST["unpublish"])
            return self._remove(request.POST["remove"]) if "remove" in request.POST else self._give()
        except DomainError as error:
            return self._refuse(error_text(error))

    def _give(self) -> HttpResponse:
        form = GiveAccessForm(self.request.POST)
        if not form.is_valid():
            return self._refuse(" ".join(f"{form[name].label}: {errors[0]}" for name, errors in form.errors.items()))
        values = form.cleaned_data
        given = bucket_access.give(
            self.bucket,
            RecipientKind(values["recipient_type"]),
            values["recipient"],
            folder=values["folder"],
            level=AccessLevel(values["access"]),
            origin=origin_of(self.request),
        )
        self._warn_about_folder(given.entry.folder)
        if given.password or given.invitation_path:
            return self._render({"given": given.entry, "secrets": self._secrets(given, values["recipient"])})
        level, place = given.entry.get_level_display().lower(), f"{self.bucket.name}/{given.entry.folder}"
        messages.success(self.request, f"Gave {values['recipient']} {level} access to {place}.")
        return HttpResponseRedirect(self.request.get_full_path())

    def _publish(self, typed: str) -> HttpResponse:
        folder = typed.strip("/") + "/"
        place = f"{self.bucket.name}/{folder}"
        public_folders.check_publishing(self.bucket, folder)
        consequence = (
            "Anyone who can reach this server and knows a name can then download every object in this folder and its "
            "subfolders without signing in, including those added later. The rest of the bucket is not affected."
        )
        question = Confirmation(f"Make {place} public?", consequence, "Make public")
        if not is_confirmed(self.request, question):
            return confirmation_page(self.request, question)
        public_folders.publish(self.bucket, folder, origin=origin_of(self.request))
        messages.success(self.request, f"{place} is public.")
        if public_folders.has_denials(self.bucket):
            messages.warning(self.request, "The bucket's policy has Deny statements, which still apply.")
        self._warn_about_folder(folder)
        return HttpResponseRedirect(self.request.get_full_path())

    def _unpublish(self, folder: str) -> HttpResponse:
        public_folders.unpublish(self.bucket, folder, origin=origin_of(self.request))
        name = self.bucket.name
        places = public_folders.public_places(self.bucket)
        if related := [each for each in places if folder.startswith(each) or each.startswith(folder)]:
            remaining = f"{name}/{related[0]}"
            messages.warning(self.request, f"{name}/{folder} is not private yet, because {remaining} is still public.")
        elif public_folders.policy_may_publish(self.bucket, folder):
            reason = "another statement of the bucket's policy may let anyone download from it"
            messages.warning(self.request, f"{name}/{folder} is not private yet, because {reason}.")
        else:
            messages.success(self.request, f"{name}/{folder} is no longer a public folder.")
        return HttpResponseRedirect(self.request.get_full_path())

    def _warn_about_folder(self, folder: str) -> None:
        """Point out a likely typing mistake. Such folders are valid, so the entry is kept."""
        if folder.startswith(f"{self.bucket.name}/"):
            problem = "repeats the bucket's name"
        elif any(part != part.strip() for part in folder.split("/")):
            problem = "has a name that begins or ends with a space"
        else:
            return
        advice = "If that is a mistake, remove the entry and add it again."
        messages.warning(self.request, f"The path “{self.bucket.name}/{folder}” {problem}. {advice}")

    def _remove(self, number: str) -> HttpResponse:
        is_number = number.isdecimal() and len(number) < 19
        entry = self.bucket.access_entries.filter(pk=number).first() if is_number else None
        if entry is None:
            raise NoSuchResource("access entry", number[:20])
        recipient, place = bucket_access.describe(entry)["recipient"], f"{self.bucket.name}/{entry.folder}"
        consequence = f"This ends the {entry.get_level_display().lower()} access that this entry gives."
        question = Confirmation(f"Remove the access of {recipient} to {place}?", consequence, "Remove access")
        if not is_confirmed(self.request, question):
            return confirmation_page(self.request, question)
        bucket_access.remove(entry, origin=origin_of(self.request))
        messages.success(self.request, "The access was removed.")
        return HttpResponseRedirect(self.request.get_full_path())

    def _secrets(self, given: GivenAccess, name: str) -> list[tuple[str, str, str]]:
        """Return what the recipient needs, each as element ID, label and value."""
        if given.invitation_path:
            return [("invitation-link", "Invitation link", self.request.build_absolute_uri(given.invitation_location))]
        return [
            ("console-address", "Console", self.request.build_absolute_uri(reverse("admin:index"))),
            ("new-username", "User name", name),
            ("new-password", "Password", given.password),
        ]

    def _refuse(self, error: str) -> HttpResponse:
        sent = self.request.POST
        typed: dict[str, Any] = {"values": sent} if "recipient_type" in sent else {}
        typed |= {"public_folder": sent["publish"]} if "publish" in sent else {}
        return self._render({"error": error, **typed}, HTTPStatus.BAD_REQUEST)

    def _suggestions(self) -> dict[str, list[tuple[str, str]]]:
        """Return the names to suggest for each kind of recipient, each with a description."""
        tenant = self.bucket.tenant
        people = list(bucket_access.people_of(tenant).order_by("username")[:MAX_SUGGESTIONS])
        groups = sorted({group for person in people for group in person.provider_groups or ()})
        apps = tenant.apps.exclude(console_users__in=bucket_access.people_of(tenant)).order_by("name")
        return {
            "user": [(each.username, f"{each.email} ({each.issuer or 'local account'})".strip()) for each in people],
            "group": [(group, "") for group in groups[:MAX_SUGGESTIONS]],
            "app": [(app.name, "") for app in apps[:MAX_SUGGESTIONS]],
        }

    def _render(self, context: dict[str, Any], status: int = HTTPStatus.OK) -> HttpResponse:
        assert self.admin is not None
        request, folder = self.request, self.request.GET.get("prefix", "")
        rows = bucket_access.entries().filter(bucket=self.bucket).order_by("folder", "pk")
        page = Paginator(rows, ENTRIES_PER_PAGE).get_page(request.GET.get("page"))
        defaults = {
            **self.admin.admin_site.each_context(request),
            "title": f"Access to {self.bucket.name}",
            "bucket": self.bucket,
            "tabs": tab_links(self.bucket, "access"),
            "back": FolderLink(self.bucket.name, folder),
            "may_change": self.may_change,
            "values": {"recipient_type": RecipientKind.NEW_USER, "folder": folder, "access": AccessLevel.READ},
            "recipients": [(kind.value, *texts) for kind, texts in _RECIPIENTS.items()],
            "suggestions": self._suggestions(),
            "page": page,
            "entries": [bucket_access.describe(entry) for entry in page],
            "public_folder": folder,
            "has_public_policy": public_folders.policy_may_publish(self.bucket, ""),
            "public_places": [FolderLink(self.bucket.name, each) for each in public_folders.public_places(self.bucket)],
            "now": timezone.now(),
        }
        return TemplateResponse(request, "control/admin/give_access.html", defaults | context, status=status)
