"""The page that lists the unfinished uploads below a folder, with their sizes, and discards them."""

from __future__ import annotations

import json
from typing import Final

from django.contrib import messages
from django.core.exceptions import BadRequest, PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from anvil.s3 import protocol
from anvil.s3.errors import S3ResponseError
from anvil.s3.folder_usage import usage_of_upload
from control.admin.base import count_label, origin_of
from control.admin.confirmation import Confirmation, confirmation_page, is_confirmed
from control.admin.object_browser.pages import UNFINISHED, BrowserPage
from control.admin.object_browser.views import FOLDER, may_write
from control.json_input import parse_json
from control.object_access import audit_trail

UPLOADS_PER_PAGE: Final = 100


class UnfinishedUploadsView(BrowserPage):
    def get(self, request: HttpRequest) -> HttpResponse:
        prefix, after, after_id = (request.GET.get(name, "") for name in ("prefix", "after", "after_id"))
        query = protocol.uploads_query(prefix, (after, after_id)) | {"max-uploads": str(UPLOADS_PER_PAGE)}
        uploads, following = protocol.read_uploads(self.objects.send("GET", "", query).body)
        context = {
            "prefix": prefix,
            "crumbs": self.crumbs(prefix),
            "uploads": [(each, json.dumps([each.key, each.id]), self._size(each.key, each.id)) for each in uploads],
            "folder_url": self.address(FOLDER, prefix=prefix),
            "next_url": following
            and self.address(UNFINISHED, prefix=prefix, after=following[0], after_id=following[1]),
        }
        return self.render(request, "control/admin/objects_unfinished.html", context)

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        """Discard the one upload whose button was pressed, or else all that the page listed."""
        if not may_write(request):
            raise PermissionDenied
        chosen = _chosen(request.POST.getlist("only") or request.POST.getlist("upload"))
        question = Confirmation(
            f"Discard {count_label(len(chosen), 'unfinished upload')} in {self.bucket.name}?",
            "The parts are deleted, and an upload that is still running fails. Stored objects are kept.",
            "Discard",
            "\n".join(key for key, _ in chosen),
        )
        if not is_confirmed(request, question):
            return confirmation_page(request, question)
        if count := sum(self._discard(key, upload_id) for key, upload_id in chosen):
            messages.success(request, f"Discarded {count_label(count, 'unfinished upload')}.")
        return HttpResponseRedirect(self.address(UNFINISHED, prefix=request.GET.get("prefix", "")))

    def _size(self, key: str, upload_id: str) -> int | None:
        """Return the size of an upload's parts, or None if the identity may not list them."""
        try:
            return usage_of_upload(self.objects, key, upload_id)["uploads_size"]
        except S3ResponseError as error:
            if error.code != "AccessDenied":
                raise
            return None

    def _discard(self, key: str, upload_id: str) -> bool:
        try:
            self.objects.send("DELETE", key, {"uploadId": upload_id})
        except S3ResponseError as error:
            reason = "It has been finished or discarded meanwhile." if error.code == "NoSuchUpload" else error.message
            messages.error(self.request, f"The upload of {key} was not discarded. {reason}")
            return False
        audit_trail.record(origin_of(self.request), "object.cancel_upload", self.bucket, key, identity=self.acting_as)
        return True


def _chosen(values: list[str]) -> list[tuple[str, str]]:
    """Return the key and ID in each field. Neither may be empty, or the request would delete something else."""
    try:
        chosen = [(key.encode().decode(), upload.encode().decode()) for key, upload in map(parse_json, values)]
    except ValueError, TypeError, AttributeError:
        chosen = []
    if not 0 < len(chosen) <= UPLOADS_PER_PAGE or not all(map(all, chosen)):
        raise BadRequest(f"Choose 1 to {UPLOADS_PER_PAGE} uploads.")
    return chosen
