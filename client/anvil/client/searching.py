"""The methods of `Client` and `AsyncClient` for searching buckets and managing text indexes.

`make blocking-client` generates the blocking classes from the asyncio classes, so edit only the latter.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Any

from anvil.client import protocol as pb
from anvil.client.operations import searches
from anvil.client.operations.session import ClientSession, iterate_sync, run_sync
from anvil.client.search_hits import AsyncHits, Hits
from anvil.client.values import IndexInfo


class Searching:
    _session: ClientSession

    def search(
        self,
        bucket: str,
        text: str = "",
        *,
        where: Mapping[str, Any] | None = None,
        prefix: str = "",
        suffix: str = "",
        order_by: str = "",
        descending: bool = False,
        near: tuple[str, Sequence[float]] | None = None,
        any_word: bool = False,
        semantic: bool = False,
        names_only: bool = False,
        fresh: bool = False,
        after: str = "",
        limit: int | None = None,
    ) -> Hits:
        """Search a bucket for objects that the app may read. Hits are ranked if `text` is given, else sorted by key.

        `text`: words that must all occur; also `this OR that`, `"a phrase"`, `-without` and `begin*`. Without a text
        index only names are searched, as the result reports. Raises `Unavailable` if a new index is not built in time.
        `names_only`: search names, even if there is a text index.
        `where`: a filter, such as `{"team": "blue", "size": {"$gt": 1024}, "modified": {"$gte": date(2026, 1, 31)}}`.
        `order_by`: a field of the bucket's index to sort by, without `text`. Objects without a value are omitted.
        `near`: `("VECTOR-BUCKET/INDEX", vector)` also finds objects with nearby vectors in an S3 Vectors index.
        `any_word`: match any word of `text`, as for a question in a whole sentence. Rare words count more.
        `semantic`: also find documents with a similar meaning, if the store has an embedding model.
        `fresh`: first wait until the text index includes all earlier writes.
        `after`: first wait until it includes one write, identified by the `x-anvil-change` header of its S3 response.
        `limit`: the maximum number of hits. By default all are returned, fetched page by page as you iterate.
        """
        request = searches.search_request(bucket, text, where, prefix, suffix)
        request.order_by, request.descending, request.fresh, request.after = order_by, descending, fresh, after
        request.any_word, request.semantic, request.names_only = any_word, semantic, names_only
        if near is not None:
            request.near.index, request.near.vector[:] = near
        return Hits(self._session, request, limit)

    def count(
        self,
        bucket: str,
        fields: Sequence[str],
        text: str = "",
        *,
        where: Mapping[str, Any] | None = None,
        prefix: str = "",
        suffix: str = "",
    ) -> Mapping[str, Mapping[str, int]]:
        """Count how often each value of up to 8 fields occurs among up to 10,000 hits, most frequent first.

        `text`, `where`, `prefix`, `suffix`: as in `search`.
        """
        request = searches.search_request(bucket, text, where, prefix, suffix)
        request.facets.extend(fields)
        return run_sync(searches.count(self._session, request))

    @property
    def indexes(self) -> Indexes:
        """The text indexes of buckets."""
        return Indexes(self._session)


class Indexes:
    """Manages the text indexes of buckets. Available as the client's `indexes` property."""

    def __init__(self, session: ClientSession) -> None:
        self._session = session

    def create(
        self,
        bucket: str,
        *,
        prefix: str = "",
        suffix: str = "",
        fields: Mapping[str, str] | None = None,
        fields_only: bool = False,
        language: str = "",
    ) -> IndexInfo:
        """Start building or rebuilding the text index of a bucket, and return without waiting for it.

        `prefix`, `suffix`: index only the keys that match.
        `fields`: the sortable fields, such as `{"created": "date"}`. Other types are `text`, `number` and `boolean`.
        `fields_only`: do not index words, which is faster and takes less space.
        `language`: the language for stemming, such as `german`, or `none`. The default is `english`.
        """
        request = pb.CreateIndexRequest(
            bucket=bucket, prefix=prefix, suffix=suffix, fields=fields, fields_only=fields_only, language=language
        )
        return run_sync(searches.create_index(self._session, request))

    def get(self, bucket: str) -> IndexInfo:
        """Return the definition and state of a bucket's text index. Raises `NotFound` if there is none."""
        return run_sync(searches.get_index(self._session, bucket))

    def list(self) -> Iterator[IndexInfo]:
        """Iterate over the text indexes of all buckets that the app may read."""
        return iterate_sync(searches.list_indexes(self._session))

    def delete(self, bucket: str) -> None:
        """Delete the text index of a bucket, if it has one. The objects are not affected."""
        run_sync(searches.delete_index(self._session, bucket))


class AsyncSearching:
    _session: ClientSession

    def search(
        self,
        bucket: str,
        text: str = "",
        *,
        where: Mapping[str, Any] | None = None,
        prefix: str = "",
        suffix: str = "",
        order_by: str = "",
        descending: bool = False,
        near: tuple[str, Sequence[float]] | None = None,
        any_word: bool = False,
        semantic: bool = False,
        names_only: bool = False,
        fresh: bool = False,
        after: str = "",
        limit: int | None = None,
    ) -> AsyncHits:
        """Search a bucket for objects that the app may read. Hits are ranked if `text` is given, else sorted by key.

        `text`: words that must all occur; also `this OR that`, `"a phrase"`, `-without` and `begin*`. Without a text
        index only names are searched, as the result reports. Raises `Unavailable` if a new index is not built in time.
        `names_only`: search names, even if there is a text index.
        `where`: a filter, such as `{"team": "blue", "size": {"$gt": 1024}, "modified": {"$gte": date(2026, 1, 31)}}`.
        `order_by`: a field of the bucket's index to sort by, without `text`. Objects without a value are omitted.
        `near`: `("VECTOR-BUCKET/INDEX", vector)` also finds objects with nearby vectors in an S3 Vectors index.
        `any_word`: match any word of `text`, as for a question in a whole sentence. Rare words count more.
        `semantic`: also find documents with a similar meaning, if the store has an embedding model.
        `fresh`: first wait until the text index includes all earlier writes.
        `after`: first wait until it includes one write, identified by the `x-anvil-change` header of its S3 response.
        `limit`: the maximum number of hits. By default all are returned, fetched page by page as you iterate.
        """
        request = searches.search_request(bucket, text, where, prefix, suffix)
        request.order_by, request.descending, request.fresh, request.after = order_by, descending, fresh, after
        request.any_word, request.semantic, request.names_only = any_word, semantic, names_only
        if near is not None:
            request.near.index, request.near.vector[:] = near
        return AsyncHits(self._session, request, limit)

    async def count(
        self,
        bucket: str,
        fields: Sequence[str],
        text: str = "",
        *,
        where: Mapping[str, Any] | None = None,
        prefix: str = "",
        suffix: str = "",
    ) -> Mapping[str, Mapping[str, int]]:
        """Count how often each value of up to 8 fields occurs among up to 10,000 hits, most frequent first.

        `text`, `where`, `prefix`, `suffix`: as in `search`.
        """
        request = searches.search_request(bucket, text, where, prefix, suffix)
        request.facets.extend(fields)
        return await searches.count(self._session, request)

    @property
    def indexes(self) -> AsyncIndexes:
        """The text indexes of buckets."""
        return AsyncIndexes(self._session)


class AsyncIndexes:
    """Manages the text indexes of buckets. Available as the client's `indexes` property."""

    def __init__(self, session: ClientSession) -> None:
        self._session = session

    async def create(
        self,
        bucket: str,
        *,
        prefix: str = "",
        suffix: str = "",
        fields: Mapping[str, str] | None = None,
        fields_only: bool = False,
        language: str = "",
    ) -> IndexInfo:
        """Start building or rebuilding the text index of a bucket, and return without waiting for it.

        `prefix`, `suffix`: index only the keys that match.
        `fields`: the sortable fields, such as `{"created": "date"}`. Other types are `text`, `number` and `boolean`.
        `fields_only`: do not index words, which is faster and takes less space.
        `language`: the language for stemming, such as `german`, or `none`. The default is `english`.
        """
        request = pb.CreateIndexRequest(
            bucket=bucket, prefix=prefix, suffix=suffix, fields=fields, fields_only=fields_only, language=language
        )
        return await searches.create_index(self._session, request)

    async def get(self, bucket: str) -> IndexInfo:
        """Return the definition and state of a bucket's text index. Raises `NotFound` if there is none."""
        return await searches.get_index(self._session, bucket)

    def list(self) -> AsyncIterator[IndexInfo]:
        """Iterate over the text indexes of all buckets that the app may read."""
        return searches.list_indexes(self._session)

    async def delete(self, bucket: str) -> None:
        """Delete the text index of a bucket, if it has one. The objects are not affected."""
        await searches.delete_index(self._session, bucket)
