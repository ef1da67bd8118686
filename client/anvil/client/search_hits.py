"""Search results: iterators of hits that also report what the search did not cover."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator

from anvil.client import protocol as pb
from anvil.client.operations import searches
from anvil.client.operations.session import ClientSession, iterate_sync, run_sync
from anvil.client.values import Hit


class _Result:
    names_only: bool
    """Whether the text was searched in names only, not in contents. Set once the first page has been fetched."""
    notices: dict[str, str]
    """The server's notices by code, such as `no-index`. Each is also logged as a warning to `anvil.client`."""
    incomplete: bool
    """Whether the search reached a limit of the store, so that hits may be missing. Set with the last page."""
    more: bool
    """Whether more pages follow. After the iteration, this means that `limit` ended it."""

    def __init__(self, session: ClientSession, request: pb.SearchRequest, limit: int | None) -> None:
        self.names_only = self.incomplete = self.more = False
        self.notices = {}
        self._fetched = searches.search(session, request, limit, self._on_page)

    def _on_page(self, page: pb.SearchResponse) -> None:
        self.names_only, self.more = page.names_only, bool(page.next_page_token)
        self.incomplete = page.incomplete and not self.more
        for notice in page.notices:
            if notice.code not in self.notices:
                searches.logger.warning("%s", notice.message)
            self.notices[notice.code] = notice.message


class Hits(_Result, Iterator[Hit]):
    """An iterator over the hits of `Client.search`. Pages are fetched as you iterate."""

    def __init__(self, session: ClientSession, request: pb.SearchRequest, limit: int | None) -> None:
        super().__init__(session, request, limit)
        self._hits = iterate_sync(self._fetched)

    def __next__(self) -> Hit:
        return next(self._hits)

    def close(self) -> None:
        """End the iteration early."""
        run_sync(self._fetched.aclose())


class AsyncHits(_Result, AsyncIterator[Hit]):
    """An iterator over the hits of `AsyncClient.search`. Pages are fetched as you iterate."""

    async def __anext__(self) -> Hit:
        return await anext(self._fetched)

    async def aclose(self) -> None:
        """End the iteration early."""
        await self._fetched.aclose()
