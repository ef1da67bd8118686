"""The object browser's search page, which searches the current folder by name, words, tags, metadata, size and time."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final, NamedTuple

from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect, JsonResponse
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.base import origin_of
from control.admin.object_browser.listing import ListingPage
from control.admin.object_browser.object_detail import OBJECT
from control.admin.object_browser.views import SEARCH, may_write
from control.admin.search_indexes import documents_built
from control.object_access import audit_trail
from control.object_access.client import DELIMITER, GatewayError
from control.object_access.file_icons import icon_of
from control.object_access.search_box import SearchBoxQuery, parse_search_box, tag_readings
from control.object_access.searches import ConsoleHit, ConsoleSearchPage, create_index, get_index, search
from dataplane.errors import InvalidArgument
from dataplane.search.model.languages import DEFAULT_LANGUAGE, LANGUAGES

HITS_PER_PAGE: Final = 25
"""The number of hits per page."""
ANY_WORD_PARAM: Final = "any"
"""The query parameter that makes a search match any of its words instead of all."""
MAX_LABELS: Final = 6
"""The maximum number of tags and metadata entries shown for a hit."""
REWORDED_NOTICES: Final = frozenset(("no-index", "fields-only", "building", "outside-index", "missing-text"))
"""The notices that the page explains in its own words, because their messages refer to commands."""


class HitRow(NamedTuple):
    name: str
    folder: str
    """The hit's folder, relative to the folder that was searched."""
    url: str
    hit: ConsoleHit
    labels: list[tuple[str, str]]
    icon: str


class SearchView(ListingPage):
    """A page with the matching names, followed by the other hits of the search API."""

    def get(self, request: HttpRequest) -> HttpResponse:
        prefix, query_text, token = (request.GET.get(name, "") for name in ("prefix", "q", "after"))
        index, index_refusal = None, ""
        try:
            index = get_index(self.objects)
        except GatewayError as refusal:
            index_refusal = str(refusal)
        built = documents_built(self.bucket) if index and index.is_building else ""
        if request.GET.get("state"):
            return JsonResponse({"building": bool(index and index.is_building), "documents": built})
        query, found, query_error = self._search(
            query_text, prefix, token, any_word=request.GET.get(ANY_WORD_PARAM) == "1"
        )
        any_word = "1" if found and found.any_word else ""
        reading, tagged = self._tagged(query_text, prefix) if found else ("", ConsoleSearchPage())
        hits, table = self._listed_once(tagged, found, is_first_page=not token)
        context = {
            **self.toolbar_context(),
            **table,
            "after": token,
            "mistake": query_error,
            "has_words": bool(query.text),
            "found": found,
            "has_some_words": bool(any_word and not tagged.hits),
            "is_ranked": bool(query.text and found and not found.names_only and not tagged.hits),
            "notices": [text for code, text in found.notices.items() if code not in REWORDED_NOTICES] if found else [],
            "rows": [self._row(hit, prefix) for hit in hits],
            "more_tagged_url": self.address(SEARCH, prefix=prefix, q=reading)
            if tagged.next_token and not token
            else "",
            "index": index,
            "index_refusal": index_refusal,
            "built": built,
            "languages": LANGUAGES,
            "default_language": DEFAULT_LANGUAGE,
            "failed": [(key, self.address(OBJECT, key=key), why) for key, why in index.failed.items()] if index else [],
            "state_url": self.address(SEARCH, state="1"),
            "first_url": self.address(SEARCH, prefix=prefix, q=query_text),
            "next_url": self.address(
                SEARCH, prefix=prefix, q=query_text, after=found.next_token, **{ANY_WORD_PARAM: any_word}
            )
            if found and found.next_token
            else "",
        }
        return self.render(request, "control/admin/objects_search.html", context)

    def _search(
        self, typed: str, prefix: str, token: str, *, any_word: bool
    ) -> tuple[SearchBoxQuery, ConsoleSearchPage | None, str]:
        """Run a search, and return the parsed query, the result and an error message if the query is invalid.

        If no object has all the words, which is common for a whole sentence, search again for any of them.
        """
        query = SearchBoxQuery()
        try:
            query = parse_search_box(typed)
            if not typed.strip():
                return query, None, ""
            found = search(self.objects, query, prefix=prefix, token=token, limit=HITS_PER_PAGE, any_word=any_word)
            is_empty = found and not (found.hits or found.next_token or found.any_word or found.names_only)
            if is_empty and len(query.text.split()) > 1:
                found = search(self.objects, query, prefix=prefix, token="", limit=HITS_PER_PAGE, any_word=True)
            return query, found, ""
        except InvalidArgument as error:
            return query, None, str(error)
        except GatewayError as refusal:
            if refusal.status != 400:
                raise
            return query, None, str(refusal)

    def _tagged(self, typed: str, prefix: str) -> tuple[str, ConsoleSearchPage]:
        """Return the first reading of the words as a tag that finds objects, and its first page."""
        for reading in tag_readings(typed):
            with suppress(InvalidArgument, GatewayError):  # The words cannot be a tag, or tags may not be read.
                found = search(self.objects, parse_search_box(reading), prefix=prefix, token="", limit=HITS_PER_PAGE)
                if found and found.hits:
                    return reading, found
        return "", ConsoleSearchPage()

    def _listed_once(
        self, tagged: ConsoleSearchPage, found: ConsoleSearchPage | None, *, is_first_page: bool
    ) -> tuple[list[ConsoleHit], dict[str, Any]]:
        """Return the page's hits and its table of names, with no object twice. A hit with a snippet is preferred."""
        own = {hit.key: hit for hit in found.hits} if found else {}
        with_snippet = {key for key, hit in own.items() if hit.snippet and is_first_page}
        table = self.table_context(without=with_snippet) if self.typed else {}
        named = {row.entry.key for row in table.get("entries", ())}
        first = {hit.key: hit for hit in tagged.hits}
        hits = first | own if is_first_page else {key: hit for key, hit in own.items() if key not in first}
        return [hit for key, hit in hits.items() if key not in named], table if is_first_page else {}

    def _row(self, hit: ConsoleHit, prefix: str) -> HitRow:
        folder, slash, name = hit.key[len(prefix) :].rpartition(DELIMITER)
        labels = [*hit.labels.items()][:MAX_LABELS]
        return HitRow(name, folder + slash, self.address(OBJECT, key=hit.key), hit, labels, icon_of(hit.key))

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        """Create the text index of the bucket."""
        if not may_write(request):
            raise PermissionDenied
        try:
            create_index(self.objects, request.POST.get("language", DEFAULT_LANGUAGE))
        except GatewayError as refusal:
            messages.error(request, str(refusal))
        else:
            audit_trail.record(origin_of(request), "bucket.create_index", self.bucket, "", identity=self.acting_as)
        given: dict[str, Any] = {name: request.GET.get(name, "") for name in ("prefix", "q")}
        return HttpResponseRedirect(self.address(SEARCH, **given))
