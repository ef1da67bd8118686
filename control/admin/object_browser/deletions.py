"""The JSON endpoint through which the folder page deletes objects in bulk."""

from __future__ import annotations

import json

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.base import origin_of
from control.admin.object_browser.views import BucketJsonView, may_write
from control.object_access import audit_trail
from control.object_access.deletions import START_CURSOR, delete_prefix_page
from control.object_access.details import MAX_DELETES, delete

SHOWN_KEYS = 100
"""The maximum number of keys listed in an audit entry, and of errors returned for one page of a folder."""


class DeletionView(BucketJsonView):
    """A view that deletes a list of keys or one page of the objects in a folder.

    The request body is `{"keys": [...]}` or `{"folder": "a/", "all_versions": false, "after": [...]}`.
    """

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not may_write(request):
            raise PermissionDenied
        try:
            body = json.loads(request.body)
            if "keys" in body:
                return self._delete_keys(request, [str(key) for key in body["keys"]])
            folder, all_versions = str(body["folder"]), body.get("all_versions") is True
            after = tuple(map(str, body.get("after") or START_CURSOR))
            if len(after) != len(START_CURSOR):
                raise ValueError(f"after has {len(after)} texts")
        except (ValueError, KeyError, TypeError, AttributeError):
            return self.malformed_request()
        if after == START_CURSOR:
            details = {"identity": self.acting_as, "all_versions": all_versions}
            audit_trail.record(origin_of(request), "object.delete_folder", self.bucket, folder, **details)
        step = delete_prefix_page(self.objects, folder, (after[0], after[1]), all_versions=all_versions)
        return JsonResponse({"deleted": step.deleted, "refused": step.refused[:SHOWN_KEYS], "next": step.next})

    def _delete_keys(self, request: HttpRequest, keys: list[str]) -> HttpResponse:
        if not 1 <= len(keys) <= MAX_DELETES:
            return JsonResponse({"error": f"1 to {MAX_DELETES} keys can be deleted at once."}, status=400)
        refused = delete(self.objects, [(key, "") for key in keys])
        details = {"identity": self.acting_as, "keys": keys[:SHOWN_KEYS], "count": len(keys) - len(refused)}
        audit_trail.record(
            origin_of(request), "object.delete", self.bucket, keys[0] if len(keys) == 1 else "", **details
        )
        return JsonResponse({"deleted": len(keys) - len(refused), "refused": refused, "next": None})
