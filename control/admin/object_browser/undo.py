"""The JSON endpoint through which the object browser plans and applies an undelete or a rewind."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from anvil.s3.undo import PLANNERS
from control.admin.base import origin_of
from control.admin.object_browser.deletions import SHOWN_KEYS
from control.admin.object_browser.pages import require_versioning
from control.admin.object_browser.views import BucketJsonView, may_write
from control.json_input import parse_json
from control.object_access import audit_trail
from control.object_access.selections import parse_selection
from control.object_access.undo_steps import SelectionUndo
from control.time_zones import parse_form_time

_BEGINNING = datetime.fromtimestamp(0, UTC)


class UndoView(BucketJsonView):
    """A view that runs one step. The body is `{"items": [...], "mode": "undelete", "time": ..., "after": KEY}`.

    It only plans, unless the body also has `newest` from the plan. `links` selects the second pass. An undelete with
    an empty time covers all deletions.
    """

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not may_write(request):
            raise PermissionDenied
        try:
            body = parse_json(request.body)
            selection, mode, after = (
                parse_selection(body["items"]),
                body["mode"],
                body.get("after", "").encode().decode(),
            )
            is_unlimited = mode == "undelete" and body["time"] == ""
            moment = _BEGINNING if is_unlimited else parse_form_time(body["time"], body.get("zone", ""))
            newest, links = float(body["newest"]) if "newest" in body else None, body.get("links") is True
            if mode not in PLANNERS:
                return self.malformed_request()
        except ValueError, KeyError, TypeError, AttributeError, OverflowError:
            return self.malformed_request()
        undo = SelectionUndo(self.objects, selection, mode, moment, partial(require_versioning, self.bucket))
        if newest is not None and not after and not links:
            keys = [item.key for item in selection.items]
            details = {"identity": self.acting_as, "time": moment.isoformat(), "keys": keys[:SHOWN_KEYS]}
            target = keys[0] if len(keys) == 1 else selection.base
            audit_trail.record(origin_of(request), f"object.{mode}", self.bucket, target, **details)
        step = undo.plan(after) if newest is None else undo.apply(after, newest, links=links)
        return JsonResponse({"counts": step.counts, "lines": step.lines, "newest": step.newest, "next": step.next})
