"""The JSON endpoint from which a page loads the sizes of its folders after it has been displayed."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.object_browser.views import BucketJsonView
from control.json_input import parse_json
from control.object_access.folder_sizes import count_folders


class FolderSizesView(BucketJsonView):
    """A view that counts one step, given `{"folders": [PREFIX, SUBFOLDER...], "after": KEY, "uploads": false}`."""

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        try:
            body = parse_json(request.body)
            after, prefix, *subfolders = (text.encode().decode() for text in (body.get("after", ""), *body["folders"]))
        except ValueError, KeyError, TypeError, AttributeError:
            return self.malformed_request()
        totals, last = count_folders(self.objects, prefix, subfolders, after, uploads=body.get("uploads") is True)
        return JsonResponse({"totals": [totals[each] for each in (prefix, *subfolders)], "next": last})
