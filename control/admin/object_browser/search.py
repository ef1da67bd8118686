"""The object browser's search page, which searches the current folder by words, tags, metadata, size and time."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.base import origin_of
from control.admin.object_browser.object_detail import OBJECT
from control.admin.object_browser.views import FOLDER, SEARCH, BucketView, may_write
from control.admin.search_indexes import documents_built
from control.object_access import audit_trail
from control.object_access.client import FOLDER_END, StoreRefusal
from control.object_access.search_box import TypedSearch, read_typed
from control.object_access.searches import Found, Hit, index_of, make_index, search
from dataplane.errors import InvalidArgument
from dataplane.search.model.languages import DEFAULT_LANGUAGE, LANGUAGES

HITS: Final = 25
"""The number of hits per page."""
ANY: Final = "any"
"""The query parameter that makes a search match any of its words instead of all."""
LABELS: Final = 6
"""The maximum number of tags and metadata entries shown for a hit."""
OWN_NOTICES: Final = frozenset(("no-index", "fields-only", "building", "outside-index"))
"""The notices that the page explains in its own words, because their messages refer to commands."""


class HitRow(NamedTuple):
    name: str
    folder: str
    """The hit's folder, relative to the folder that was searched."""
    url: str
    hit: Hit
    labels: list[tuple[str, str]]


class SearchView(BucketView):
    def get(self, request: HttpRequest) -> HttpResponse:
        prefix, typed, token = (request.GET.get(name, "") for name in ("prefix", "q", "after"))
        index, index_refusal = None, ""
        try:
            index = index_of(self.objects)
        except StoreRefusal as refusal:
            index_refusal = str(refusal)
        built = documents_built(self.bucket) if index and index.is_building else ""
        if request.GET.get("state"):
            return JsonResponse({"building": bool(index and index.is_building), "documents": built})
        wanted, found, mistake = self._search(typed, prefix, token, any_word=request.GET.get(ANY) == "1")
        any_word = "1" if found and found.any_word else ""
        context = {
            "prefix": prefix,
            "typed": typed,
            "after": token,
            "crumbs": self.crumbs(prefix),
            "mistake": mistake,
            "has_words": bool(wanted.text),
            "found": found,
            "is_ranked": bool(wanted.text and found and not found.names_only),
            "notices": [text for code, text in found.notices.items() if code not in OWN_NOTICES] if found else [],
            "rows": [self._row(hit, prefix) for hit in found.hits] if found else [],
            "index": index,
            "index_refusal": index_refusal,
            "built": built,
            "languages": LANGUAGES,
            "default_language": DEFAULT_LANGUAGE,
            "failed": [(key, self.address(OBJECT, key=key), why) for key, why in index.failed.items()] if index else [],
            "state_url": self.address(SEARCH, state="1"),
            "names_url": self.address(FOLDER, prefix=prefix, find=typed),
            "first_url": self.address(SEARCH, prefix=prefix, q=typed),
            "next_url": self.address(SEARCH, prefix=prefix, q=typed, after=found.next_token, **{ANY: any_word})
            if found and found.next_token
            else "",
        }
        return self.render(request, "control/admin/objects_search.html", context)

    def _search(self, typed: str, prefix: str, token: str, *, any_word: bool) -> tuple[TypedSearch, Found | None, str]:
        """Run a search, and return the parsed query, the result and an error message if the query is invalid.

        If no object has all the words, which is common for a whole sentence, search again for any of them.
        """
        wanted = TypedSearch()
        try:
            wanted = read_typed(typed)
            if not typed.strip():
                return wanted, None, ""
            found = search(self.objects, wanted, prefix=prefix, token=token, limit=HITS, any_word=any_word)
            is_empty = found and not (found.hits or found.next_token or found.any_word or found.names_only)
            if is_empty and len(wanted.text.split()) > 1:
                found = search(self.objects, wanted, prefix=prefix, token="", limit=HITS, any_word=True)
            return wanted, found, ""
        except InvalidArgument as error:
            return wanted, None, str(error)
        except StoreRefusal as refusal:
            if refusal.status != 400:
                raise
            return wanted, None, str(refusal)

    def _row(self, hit: Hit, prefix: str) -> HitRow:
        folder, slash, name = hit.key[len(prefix) :].rpartition(FOLDER_END)
        return HitRow(name, folder + slash, self.address(OBJECT, key=hit.key), hit, [*hit.labels.items()][:LABELS])

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        """Create the text index of the bucket."""
        if not may_write(request):
            raise PermissionDenied
        try:
            make_index(self.objects, request.POST.get("language", DEFAULT_LANGUAGE))
        except StoreRefusal as refusal:
            messages.error(request, str(refusal))
        else:
            audit_trail.note(origin_of(request), "bucket.create_index", self.bucket, "", identity=self.acting_as)
        given: dict[str, Any] = {name: request.GET.get(name, "") for name in ("prefix", "q")}
        return HttpResponseRedirect(self.address(SEARCH, **given))
