"""The JSON endpoints through which the object browser counts and deletes objects."""

from __future__ import annotations

from http import HTTPStatus

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.base import origin_of
from control.admin.object_browser.pages import versioning_of
from control.admin.object_browser.views import BucketJsonView, may_write
from control.json_input import parse_json
from control.object_access import audit_trail
from control.object_access.deletions import START_CURSOR, count_deletion, delete_page
from control.object_access.details import MAX_DELETES, delete
from control.object_access.selections import parse_selection

SHOWN_KEYS = 100
"""The maximum number of keys listed in an audit entry, and of errors returned for one page of a folder."""


class DeletionCountView(BucketJsonView):
    """A view that says what a deletion would do. The request body is `{"items": [...], "all_versions": false}`."""

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not may_write(request):
            raise PermissionDenied
        try:
            body = parse_json(request.body)
            selection, all_versions = parse_selection(body["items"]), body.get("all_versions") is True
        except ValueError, KeyError, TypeError:
            return self.malformed_request()
        found = count_deletion(self.objects, selection, all_versions=all_versions)
        versioning = versioning_of(self.bucket)
        return JsonResponse({"count": found.count, "complete": found.is_complete, "versioning": versioning})


class DeletionView(BucketJsonView):
    """A view that deletes a list of keys, or one page of a folder or of an object's versions.

    The request body is `{"keys": [...]}` or `{"folder": "a/", "all_versions": false, "after": [...]}`, where `key` can
    replace `folder`. With `"restorable": true`, nothing is deleted unless versioning is still enabled.
    """

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not may_write(request):
            raise PermissionDenied
        try:
            body = parse_json(request.body)
            if body.get("restorable") and versioning_of(self.bucket) != "enabled":
                message = "The deletion was stopped, because versioning is no longer enabled and it would be permanent."
                return self.refuse(request, HTTPStatus.CONFLICT, message)
            if "keys" in body:
                return self._delete_keys(request, [str(key) for key in body["keys"]])
            item, all_versions = parse_selection([body]).items[0], body.get("all_versions") is True
            after = tuple(map(str, body.get("after") or START_CURSOR))
            if len(after) != len(START_CURSOR):
                raise ValueError(f"after has {len(after)} texts")
        except ValueError, KeyError, TypeError, AttributeError:
            return self.malformed_request()
        if after == START_CURSOR:
            details = {"identity": self.acting_as, "all_versions": all_versions}
            action = "object.delete_folder" if item.is_folder else "object.delete"
            audit_trail.record(origin_of(request), action, self.bucket, item.key, **details)
        step = delete_page(self.objects, item, (after[0], after[1]), all_versions=all_versions)
        return _result(step.deleted, step.refused, step.next)

    def _delete_keys(self, request: HttpRequest, keys: list[str]) -> HttpResponse:
        if not 1 <= len(keys) <= MAX_DELETES:
            return JsonResponse({"error": f"1 to {MAX_DELETES} keys can be deleted at once."}, status=400)
        refused = delete(self.objects, [(key, "") for key in keys])
        details = {"identity": self.acting_as, "keys": keys[:SHOWN_KEYS], "count": len(keys) - len(refused)}
        audit_trail.record(
            origin_of(request), "object.delete", self.bucket, keys[0] if len(keys) == 1 else "", **details
        )
        return _result(len(keys) - len(refused), refused, None)


def _result(deleted: int, refused: list[str], cursor: tuple[str, str] | None) -> HttpResponse:
    return JsonResponse({"deleted": deleted, "failed": len(refused), "refused": refused[:SHOWN_KEYS], "next": cursor})
