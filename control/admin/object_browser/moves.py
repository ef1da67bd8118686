"""The JSON endpoint through which the object browser plans and applies a rename, copy or move."""

from __future__ import annotations

from dataclasses import replace
from http import HTTPStatus
from typing import Any, cast

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.base import origin_of
from control.admin.object_browser.deletions import SHOWN_KEYS
from control.admin.object_browser.pages import destination_buckets, versioning_of
from control.admin.object_browser.views import BucketJsonView, may_write
from control.json_input import parse_json
from control.models import AdminUser, Bucket
from control.object_access import audit_trail
from control.object_access.move_steps import KEYS_PER_STEP, MoveStep, SelectionMove
from control.object_access.object_moves import ObjectMover, PartialCopy, Side
from control.object_access.openings import record_opening
from control.object_access.selections import parse_selection
from control.services.buckets import public_folders
from dataplane.contracts.buckets import DocumentKind


class MoveView(BucketJsonView):
    """A view that runs one step: `plan`, `apply`, or `abandon` for the parts of a copy that was stopped.

    The body has `step`, `items`, `moves`, the destination as `bucket`, `folder` and `name`, and the cursor `after`.
    `conflicts` and `unfinished` are as in `SelectionMove.apply`.
    """

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        if not may_write(request):
            raise PermissionDenied
        try:
            body = parse_json(request.body)
            selection, step, moves = parse_selection(body["items"]), body["step"], body["moves"] is True
            bucket, folder, name, after = (_text(body.get(each, "")) for each in ("bucket", "folder", "name", "after"))
            conflicts = {_text(key): _text(etag) for key, etag in body.get("conflicts", {}).items()}
            given = body.get("unfinished")
            begun = PartialCopy(_text(given[0]), _text(given[1]), _text(given[2]), 0) if given else None
        except ValueError, LookupError, TypeError, AttributeError:
            return self.malformed_request()
        target = destination_buckets(cast(AdminUser, request.user), self.bucket).filter(name=bucket).first()
        if target is None:
            message = f"There is no bucket “{bucket[:63]}” in this tenant and region to which you can copy."
            return self.refuse(request, HTTPStatus.NOT_FOUND, message)
        if self.identity is not None and self.identity.is_administrator:
            record_opening(origin_of(request), target)
        mover = ObjectMover(self._side(self.bucket), self._side(target), moves)
        move = SelectionMove(mover, selection, folder, name)
        if step == "plan":
            notes = _consequences(mover, target, move.destination)
            return _reply(move.plan(after), notes=notes, keys_per_step=KEYS_PER_STEP)
        if step == "abandon" and begun is not None:
            move.abandon(begun)
            return JsonResponse({})
        if step != "apply":
            return self.malformed_request()
        result = move.apply(after, conflicts, begun)
        for action, keys in (("move" if moves else "copy", result.done), ("copy", result.only_copied)):
            if keys:
                details = {"identity": self.acting_as, "keys": keys[:SHOWN_KEYS], "count": len(keys)}
                replaced = [move.new_key(key) for key in keys if key in conflicts]
                details |= {"to": f"{target.name}/{move.destination}", "replaced": replaced}
                source = selection.items[0].key if len(selection.items) == 1 else selection.base
                audit_trail.record(origin_of(request), f"object.{action}", self.bucket, source, **details)
        return _reply(result)

    def _side(self, bucket: Bucket) -> Side:
        encrypts = bucket.documents.filter(kind=DocumentKind.ENCRYPTION).exists()
        return Side(replace(self.objects, bucket=bucket.name), versioning_of(bucket), encrypts)


def _text(value: str) -> str:
    """Return a JSON string, and raise for any other value, a lone surrogate or NUL."""
    if b"\0" in value.encode():
        raise ValueError("NUL")
    return value


def _reply(step: MoveStep, **more: Any) -> HttpResponse:
    shown = ("counts", "conflicts", "failures", "unfinished", "next")
    return JsonResponse({name: getattr(step, name) for name in shown} | more)


def _consequences(mover: ObjectMover, target: Bucket, destination: str) -> dict[str, str]:
    """Return the sentences that the user must see before starting, or before replacing objects."""
    keeps_versions = mover.moves and mover.source.versioning != "unversioned"
    return {
        "public": _exposure(target, destination),
        "versions": "Versions stay under the old names, where they still take space." if keeps_versions else "",
        "replacing": "Replaced objects remain as earlier versions."
        if mover.target.versioning == "enabled"
        else "Replacing cannot be undone.",
    }


def _exposure(target: Bucket, destination: str) -> str:
    is_folder = destination[-1:] in ("", "/")
    for place in public_folders.public_places(target):
        if destination.startswith(place) or (is_folder and place.startswith(destination)):
            return f"Anyone can download what is in {target.name}/{place}, without signing in."
    if public_folders.policy_may_publish(target, destination):
        what = f"{'objects in ' if is_folder else ''}{target.name}/{destination}"
        return f"The bucket's policy may let anyone download {what}, without signing in."
    return ""
