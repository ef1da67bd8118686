"""Searches in buckets, and their text indexes. The methods are those of `Client` and `AsyncClient`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from typing import Any

from anvil.client import protocol as pb
from anvil.client.operations import searches
from anvil.client.operations.session import Session, completed, iterated
from anvil.client.search_hits import AsyncHits, Hits
from anvil.client.values import IndexInfo


class Searching:
    _session: Session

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
        """Objects that fit and that the app may read: with `text` the best first, otherwise in the order of their keys.

        `text`: words that must all occur; also `this OR that`, `"a phrase"`, `-without` and `begin*`. Without a text
        index only names are searched, and the result says so. Raises `Unavailable` if a new index is not built in time.
        `names_only`: search names, even if there is a text index.
        `where`: as in `{"team": "blue", "size": {"$gt": 1024}, "modified": {"$gte": date(2026, 1, 31)}}`.
        `order_by`: without `text`, a field of the bucket's index. Objects without a value are left out.
        `near`: `("VECTOR-BUCKET/INDEX", vector)` also finds objects whose vectors in an index of S3 Vectors are near.
        `any_word`: one of the words of `text` is enough, as for a question in a whole sentence; rare words count more.
        `semantic`: also documents that mean the same in other words, if the store has a model.
        `fresh`: first wait until the text index has all that was written before.
        `after`: or until it has one write: the `x-anvil-change` of its reply over S3.
        `limit`: at most so many. By default all, fetched page by page as you go on.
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
        """How often each value of up to 8 fields occurs among up to 10,000 hits, the most frequent first.

        `text`, `where`, `prefix`, `suffix`: as in `search`.
        """
        request = searches.search_request(bucket, text, where, prefix, suffix)
        request.facets.extend(fields)
        return completed(searches.count(self._session, request))

    @property
    def indexes(self) -> Indexes:
        """The text indexes of buckets."""
        return Indexes(self._session)


class Indexes:
    """Made by `indexes` of the client."""

    def __init__(self, session: Session) -> None:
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
        """Begins to build it, or to build it again, and returns at once.

        `prefix`, `suffix`: only such keys.
        `fields`: to order results by, as in `{"created": "date"}`; also `text`, `number` and `boolean`.
        `fields_only`: no words, which is quicker and smaller.
        `language`: by which words are stemmed, such as `german`, or `none`. The default is `english`.
        """
        request = pb.CreateIndexRequest(
            bucket=bucket, prefix=prefix, suffix=suffix, fields=fields, fields_only=fields_only, language=language
        )
        return completed(searches.create_index(self._session, request))

    def get(self, bucket: str) -> IndexInfo:
        """Raises `NotFound`."""
        return completed(searches.get_index(self._session, bucket))

    def list(self) -> Iterator[IndexInfo]:
        """Those of all buckets that the app may read."""
        return iterated(searches.list_indexes(self._session))

    def delete(self, bucket: str) -> None:
        """Objects stay as they are. Succeeds where there is no index."""
        completed(searches.delete_index(self._session, bucket))


class AsyncSearching:
    _session: Session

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
        """Objects that fit and that the app may read: with `text` the best first, otherwise in the order of their keys.

        `text`: words that must all occur; also `this OR that`, `"a phrase"`, `-without` and `begin*`. Without a text
        index only names are searched, and the result says so. Raises `Unavailable` if a new index is not built in time.
        `names_only`: search names, even if there is a text index.
        `where`: as in `{"team": "blue", "size": {"$gt": 1024}, "modified": {"$gte": date(2026, 1, 31)}}`.
        `order_by`: without `text`, a field of the bucket's index. Objects without a value are left out.
        `near`: `("VECTOR-BUCKET/INDEX", vector)` also finds objects whose vectors in an index of S3 Vectors are near.
        `any_word`: one of the words of `text` is enough, as for a question in a whole sentence; rare words count more.
        `semantic`: also documents that mean the same in other words, if the store has a model.
        `fresh`: first wait until the text index has all that was written before.
        `after`: or until it has one write: the `x-anvil-change` of its reply over S3.
        `limit`: at most so many. By default all, fetched page by page as you go on.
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
        """How often each value of up to 8 fields occurs among up to 10,000 hits, the most frequent first.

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
    """Made by `indexes` of the client."""

    def __init__(self, session: Session) -> None:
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
        """Begins to build it, or to build it again, and returns at once.

        `prefix`, `suffix`: only such keys.
        `fields`: to order results by, as in `{"created": "date"}`; also `text`, `number` and `boolean`.
        `fields_only`: no words, which is quicker and smaller.
        `language`: by which words are stemmed, such as `german`, or `none`. The default is `english`.
        """
        request = pb.CreateIndexRequest(
            bucket=bucket, prefix=prefix, suffix=suffix, fields=fields, fields_only=fields_only, language=language
        )
        return await searches.create_index(self._session, request)

    async def get(self, bucket: str) -> IndexInfo:
        """Raises `NotFound`."""
        return await searches.get_index(self._session, bucket)

    def list(self) -> AsyncIterator[IndexInfo]:
        """Those of all buckets that the app may read."""
        return searches.list_indexes(self._session)

    async def delete(self, bucket: str) -> None:
        """Objects stay as they are. Succeeds where there is no index."""
        await searches.delete_index(self._session, bucket)
