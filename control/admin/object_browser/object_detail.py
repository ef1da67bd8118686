"""The object detail page, which previews an object and manages its metadata, tags, locks and versions."""

from __future__ import annotations

from datetime import datetime
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from itertools import starmap, zip_longest
from typing import Any, NamedTuple

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils import timezone
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from anvil.s3.errors import S3ResponseError
from anvil.s3.protocol import Version
from control.admin.base import count_label, origin_of
from control.admin.object_browser.pages import BrowserPage, classes_of, links_among, require_versioning, versioning_of
from control.admin.object_browser.views import FOLDER, may_write, page_origin, store_endpoint
from control.object_access import audit_trail, details
from control.object_access.client import DELIMITER, GatewayError
from control.object_access.details import EDITABLE_HEADERS, ObjectDetails
from control.object_access.file_icons import icon_of
from control.object_access.file_names import is_addressable
from control.object_access.listings import parent_folder
from control.object_access.locks import MODES, parse_lock_headers, set_legal_hold, set_retention
from control.object_access.object_edits import ObjectEdit, Pair, check_edit, fingerprint, save_edit
from control.object_access.previews import TEXT_TYPE, download_name, preview_of
from dataplane.contracts.objects import ARCHIVE_CLASSES
from dataplane.contracts.tags import MAX_OBJECT_TAGS
from dataplane.metadata.models import TierRow

OBJECT = "control_object"
PREVIEW_SECONDS = 6 * 3600
"""The lifetime of a preview URL. It is long because a video is fetched in ranges while it plays."""
TEXT_PREVIEW_BYTES = 256 * 1024
"""The number of leading bytes shown in the preview of a text, table or document."""
INLINE = (("response-content-disposition", "inline"),)
SHARE_UNITS = {"minute": 60, "hour": 3600, "day": 86400}
MAX_SHARE_SECONDS = 7 * 86400
LINK_REFUSALS = {
    403: "This is a link to another object, and you do not have access to both. Ask an administrator if you need it.",
    404: "This is a link whose target does not exist, or is itself a link.",
}
IN_PLACE_ACTIONS = ("retain", "hold", "release", "restore_copy")
"""The actions that modify a version in place and redirect back to that version's page."""
BLANK_METADATA_FIELDS = 5
"""The number of empty fields offered for new metadata."""


class VersionRow(NamedTuple):
    version: Version
    url: str
    download_url: str
    storage_class: str


class ObjectView(BrowserPage):
    """An object's page or, with the `panel` parameter, its summary for the side panel of a folder."""

    shared_seconds = 0
    """The lifetime of the requested share link, or 0 if none was requested."""
    refused_edit: ObjectEdit | None = None
    """The metadata and tags that were typed and not saved."""

    def get(self, request: HttpRequest) -> HttpResponse:
        key, version = self.key_of(request), request.GET.get("version", "")
        versions = details.versions_if_allowed(self.objects, key)
        found, refusal = None, ""
        try:
            found = details.describe(self.objects, key, version)
        except GatewayError as error:
            if not versions:
                raise
            is_hidden = versions[0].is_marker and not version
            refusal = "This object was deleted. Its versions are still there." if is_hidden else str(error)
            if error.status in LINK_REFUSALS and not version and links_among(self.bucket, [key]):
                refusal = LINK_REFUSALS[error.status]
            if not may_write(request):
                refusal = "Read-only viewers see names, sizes and dates, not what is in an object."
        classes = classes_of(self.bucket, key, [each.id for each in versions])
        context = {
            "refusal": refusal,
            "is_old_version": any(each.id == version and not each.is_latest for each in versions),
            "can_undelete": bool(details.hiding_markers(versions)),
            "has_more_versions": len(versions) == details.MAX_VERSIONS,
            "download_url": self.address("control_download", key=key, version=version),
            "versions": [self._row(key, each, classes.get(each.id, "")) for each in versions],
            "shared_url": self._shared_url(request, key, version),
            **_share_context(self.shared_seconds or SHARE_UNITS["hour"]),
            **self._object_context(key, version, found),
        }
        if found is not None:
            context |= self._preview(request, found, version)
        template = "object_panel.html" if request.GET.get("panel") else "object.html"
        return self.render(request, f"control/admin/{template}", context)

    def _object_context(self, key: str, version: str, found: ObjectDetails | None) -> dict[str, Any]:
        tags = details.tags_if_allowed(self.objects, key, version) if found else None
        target = details.link_target(self.objects, found) if found else None
        storage_class = found.headers.get("x-amz-storage-class", "") if found and target is None else ""
        return {
            "storage_class": storage_class,
            "is_restorable": storage_class
            and not (found and 'ongoing-request="true"' in found.headers.get("x-amz-restore", ""))
            and (storage_class in ARCHIVE_CLASSES or TierRow.objects.filter(name=storage_class).exists()),
            "link_target": target,
            "link_url": self.address(OBJECT, key=target or ""),
            "key": key,
            "icon": icon_of(key),
            "prefix": parent_folder(key),
            "folder_url": self.address(FOLDER, prefix=parent_folder(key)),
            "page_url": self.address(OBJECT, key=key, version=version),
            "name": download_name(key),
            "version": version,
            "found": found,
            "crumbs": self.crumbs(key.rstrip(DELIMITER)),
            "tags": tags,
            "edit": self.refused_edit or (found and _blank_edit(found, tags)),
            "is_edit_refused": self.refused_edit is not None,
            "properties": _properties(found) if found else [],
            "lock": parse_lock_headers(found.headers) if found and self.bucket.object_lock else None,
            "lock_modes": MODES,
        }

    def _row(self, key: str, version: Version, storage_class: str) -> VersionRow:
        return VersionRow(
            version,
            self.address(OBJECT, key=key, version=version.id),
            self.address("control_download", key=key, version=version.id),
            storage_class,
        )

    def _preview(self, request: HttpRequest, found: ObjectDetails, version: str) -> dict[str, Any]:
        """Return the template context for the object's preview, if it has one.

        The browser loads it directly from the store, with a content type that cannot execute as a console page.
        """
        preview = preview_of(found.key, found.content_type)
        if preview is None or not found.size or (preview.kind == "parquet" and version):
            return {}  # S3 Select cannot read a specific version.
        if not is_addressable(found.key):
            return {}
        method, query = "GET", [("response-content-type", preview.content_type), *INLINE]
        if preview.content_type == TEXT_TYPE and found.headers.get("content-encoding") == "gzip":
            query.append(("response-content-encoding", "identity"))  # The script decodes it, since it gets only a part.
        if preview.kind == "parquet":
            method, query = "POST", [("select", ""), ("select-type", "2")]
        elif version:
            query.append(("versionId", version))
        endpoint = store_endpoint(request, self.objects.access)
        url = self.objects.url(
            endpoint, method, found.key, query=query, origin=page_origin(request), expires_seconds=PREVIEW_SECONDS
        )
        return {"preview": preview, "preview_url": url, "text_bytes": TEXT_PREVIEW_BYTES}

    def _shared_url(self, request: HttpRequest, key: str, version: str) -> str:
        """Return the presigned share link, if one was requested.

        Its origin parameter makes browsers display the object without executing it.
        """
        seconds = self.shared_seconds
        if not seconds:
            return ""
        query = [("versionId", version)] if version else []
        objects = self.bucket_client(request, seconds)
        endpoint = store_endpoint(request, objects.access)
        return objects.url(endpoint, "GET", key, query=query, origin=page_origin(request), expires_seconds=seconds)

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        key, version = self.key_of(request), request.POST.get("version", "")
        action = request.POST.get("action", "")
        if not may_write(request):
            raise PermissionDenied
        if action == "share":
            self.shared_seconds = _share_seconds(request.POST.get("share", ""), request.POST.get("unit", ""))
            response = self.get(request)
            audit_trail.record(
                origin_of(request),
                "object.share",
                self.bucket,
                key,
                identity=self.acting_as,
                seconds=self.shared_seconds,
            )
            return response
        if action == "edit":
            return self._edit(request, key)
        try:
            message = self._apply_action(request, key, version, action)
        except S3ResponseError as refusal:
            messages.error(request, refusal.message)
        except GatewayError as refusal:
            messages.error(request, str(refusal))
        else:
            audit_trail.record(
                origin_of(request), f"object.{action}", self.bucket, key, identity=self.acting_as, version=version
            )
            messages.success(request, message)
            if action == "delete_version" and not details.versions_if_allowed(self.objects, key):
                return HttpResponseRedirect(self.address(FOLDER, prefix=parent_folder(key)))
        return HttpResponseRedirect(
            self.address(OBJECT, key=key, version=version if action in IN_PLACE_ACTIONS else "")
        )

    def _edit(self, request: HttpRequest, key: str) -> HttpResponse:
        """Save the form with the metadata and the tags, or show it again as it was typed."""
        headers = [Pair(name, request.POST.get(name, "").strip()) for name in EDITABLE_HEADERS]
        edit = check_edit(request.POST.get("seen", ""), headers, _pairs(request, "metadata"), _pairs(request, "tag"))
        if not edit.is_valid:
            return self._refuse_edit(edit, HTTPStatus.BAD_REQUEST, "Nothing was saved. Correct the marked rows.")
        try:
            saved = save_edit(self.objects, key, edit, is_suspended=versioning_of(self.bucket) == "suspended")
        except S3ResponseError as refusal:
            return self._refuse_edit(edit, refusal.http_status, refusal.message)
        except GatewayError as refusal:
            return self._refuse_edit(edit, refusal.status, str(refusal))
        for part in saved:
            action = "object.tag" if part == "tags" else "object.describe"
            audit_trail.record(origin_of(request), action, self.bucket, key, identity=self.acting_as)
        messages.success(request, f"Saved the {' and the '.join(saved)}." if saved else "There was no change to save.")
        if "metadata" in saved and self.bucket.object_lock:
            messages.info(request, "This made a new version. Retention and legal hold stay with the old one.")
        return HttpResponseRedirect(self.address(OBJECT, key=key))

    def _refuse_edit(self, edit: ObjectEdit, status: int, reason: str) -> HttpResponse:
        self.refused_edit = edit
        messages.error(self.request, reason)
        response = self.get(self.request)
        response.status_code = status
        return response

    def _apply_action(self, request: HttpRequest, key: str, version: str, action: str) -> str:
        """Apply an action to the object and return a confirmation message."""
        match action:
            case "restore":
                require_versioning(self.bucket)
                details.restore(self.objects, key, version)
                return "The version is the newest one now."
            case "restore_copy":
                details.restore_copy(self.objects, key, version, request.POST.get("days", ""))
                return "The restore was requested. The property “Restore” shows when it is complete."
            case "undelete":
                details.undelete(self.objects, key, version)
                return "The object is back."
            case "delete_version":
                details.delete_versions(self.objects, key, [version])
                return "The version was deleted."
            case "retain":
                mode, until, bypass = (
                    request.POST.get("mode", ""),
                    request.POST.get("until", ""),
                    "bypass" in request.POST,
                )
                set_retention(self.objects, key, version, mode, until, zone=request.POST.get("zone", ""), bypass=bypass)
                return "The retention was saved." if mode else "The retention was removed."
            case "hold" | "release":
                set_legal_hold(self.objects, key, version, on=action == "hold")
                return "The legal hold was set." if action == "hold" else "The legal hold was removed."
        raise PermissionDenied(f"There is no action {action!r}.")


def _share_seconds(amount: str, unit: str) -> int:
    seconds = int(amount) * SHARE_UNITS.get(unit, 1) if amount.isdecimal() and len(amount) < 9 else 0
    if not 0 < seconds <= MAX_SHARE_SECONDS or seconds % 60:
        raise GatewayError(400, "", "A share link can be valid for 1 minute to 7 days. Enter a duration in that range.")
    return seconds


def _share_context(seconds: int) -> dict[str, Any]:
    unit = next(name for name in reversed(SHARE_UNITS) if seconds % SHARE_UNITS[name] == 0)
    amount = seconds // SHARE_UNITS[unit]
    return {
        "share_amount": amount,
        "share_unit": unit,
        "share_units": SHARE_UNITS,
        "shared_for": count_label(amount, unit),
    }


def _properties(found: ObjectDetails) -> list[tuple[str, str]]:
    """Return the label and value of each optional property that the object has."""
    headers = found.headers
    version = headers.get("x-amz-version-id", "")
    shown = {
        "Type": found.content_type,
        "Storage class": headers.get("x-amz-storage-class", ""),
        "Version": "" if version == "null" else version,
        "Encryption": headers.get("x-amz-server-side-encryption", ""),
        "Legal hold": headers.get("x-amz-object-lock-legal-hold", ""),
    }
    if restore := headers.get("x-amz-restore"):
        expiry = restore.partition("expiry-date=")[2].strip('"')
        shown["Restore"] = f"until {_local_time(parsedate_to_datetime(expiry))}" if expiry else "in progress"
    if until := parse_lock_headers(headers).until:
        shown["Locked until"] = f"{_local_time(until)} ({headers.get('x-amz-object-lock-mode', '')})"
    return [(label, value) for label, value in shown.items() if value]


def _local_time(moment: datetime) -> str:
    return f"{timezone.localtime(moment):%Y-%m-%d %H:%M:%S %Z}"


def _blank_edit(found: ObjectDetails, tags: dict[str, str] | None) -> ObjectEdit:
    """Return the form's rows for an object as it is, with empty rows to add to."""
    return ObjectEdit(
        fingerprint(found, tags),
        [Pair(name, found.headers.get(name, "")) for name in EDITABLE_HEADERS],
        [*starmap(Pair, found.metadata.items()), *[Pair()] * BLANK_METADATA_FIELDS],
        [*starmap(Pair, (tags or {}).items()), *[Pair()] * MAX_OBJECT_TAGS][:MAX_OBJECT_TAGS],
    )


def _pairs(request: HttpRequest, field: str) -> list[Pair]:
    names, values = request.POST.getlist(f"{field}_name"), request.POST.getlist(f"{field}_value")
    return [Pair(name.strip(), value.strip()) for name, value in zip_longest(names, values, fillvalue="")]
