"""Sends requests to the configured OpenSearch cluster."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from dataplane.errors import Unavailable
from dataplane.net.http_client import CallPool, HttpCall, ServerUnreachableError

SEARCH_SECONDS: Final = 10
WRITE_SECONDS: Final = 60
_MAX_RESPONSE_BYTES: Final = 64 << 20
_MAX_CALLS: Final = 8


class OpenSearchFailed(Unavailable):
    """A request to OpenSearch failed. The message is meant for operators.

    It includes only the type of OpenSearch's error, because the rest may quote documents and queries.
    """

    def __init__(self, reason: str) -> None:
        super().__init__(f"OpenSearch: {reason}")


class OpenSearchClient:
    """An OpenSearch client, one per process.

    `name` is the alias that holds the region's documents, and `credentials` has the form USER:PASSWORD.
    """

    def __init__(self, url: str, name: str, credentials: str = "") -> None:
        self.name = name
        self._url = f"{url.rstrip('/')}/{name}"
        self._headers = {}
        if credentials:
            self._headers["Authorization"] = f"Basic {base64.b64encode(credentials.encode()).decode()}"
        self._calls = CallPool(_MAX_CALLS, "opensearch")

    def close(self) -> None:
        self._calls.close()

    async def search(self, request: Mapping[str, Any]) -> dict[str, Any]:
        """Run a search. Raises `OpenSearchFailed` unless all shards respond."""
        limited = {**request, "timeout": f"{SEARCH_SECONDS}s", "track_total_hits": False}
        return await self.call("POST", "/_search?allow_partial_search_results=false", limited, SEARCH_SECONDS)

    async def existing_ids(self, ids: Sequence[str]) -> set[str] | None:
        """Return the IDs that exist, or None if the index does not. Raises `OpenSearchFailed`."""
        found = (await self.call("POST", "/_mget?_source=false", {"ids": [*ids, "none"]}, SEARCH_SECONDS))["docs"]
        errors = {document["error"]["type"] for document in found if "error" in document}
        if errors == {"index_not_found_exception"}:
            return None
        if errors:
            raise OpenSearchFailed(", ".join(sorted(errors)))
        return {document["_id"] for document in found if document["found"]}

    async def source(self, document_id: str) -> dict[str, Any]:
        """Return a document's fields, or none if it does not exist. Raises `OpenSearchFailed`."""
        [found] = (await self.call("POST", "/_mget", {"ids": [document_id]}, SEARCH_SECONDS))["docs"]
        if "error" in found:
            raise OpenSearchFailed(found["error"]["type"])
        return dict(found.get("_source", {}))

    async def refresh(self) -> None:
        """Make all writes visible to searches. Raises `OpenSearchFailed`."""
        if (await self.call("POST", "/_refresh"))["_shards"]["failed"]:
            raise OpenSearchFailed("some shards cannot be refreshed")

    async def remove(self, query: Mapping[str, Any], *, limit: int) -> int:
        """Delete up to `limit` matching documents, and return their number. Raises `OpenSearchFailed`."""
        path = f"/_delete_by_query?conflicts=proceed&refresh=true&max_docs={limit}"
        response = await self.call("POST", path, {"query": query})
        if response["failures"]:
            raise OpenSearchFailed("some documents cannot be deleted")
        return int(response["deleted"])

    async def call(
        self, method: str, path: str, body: Mapping[str, Any] | None = None, seconds: float = WRITE_SECONDS
    ) -> dict[str, Any]:
        """Send a JSON request. `path` is appended to the URL of the alias. Raises `OpenSearchFailed`."""
        return await self._send(method, path, b"" if body is None else json.dumps(body).encode(), seconds)

    async def bulk(self, lines: bytes, *, refresh: bool) -> None:
        """Send a bulk request, and raise `OpenSearchFailed` if any item fails.

        With `refresh`, the changes are searchable on return.
        """
        # Require the alias, because an automatically created index would lack the field mappings.
        path = f"/_bulk?require_alias=true&refresh={'true' if refresh else 'false'}"
        response = await self._send("POST", path, lines, WRITE_SECONDS)
        if response["errors"]:
            results = [result for item in response["items"] for result in item.values()]
            raise OpenSearchFailed(
                next(_error_message(result["status"], result) for result in results if "error" in result)
            )

    async def _send(self, method: str, path: str, body: bytes, seconds: float) -> dict[str, Any]:
        call = HttpCall(
            f"{self._url}{path}",
            body,
            self._headers,
            timeout_seconds=seconds,
            max_bytes=_MAX_RESPONSE_BYTES,
            method=method,
        )
        try:
            response = await call.send(self._calls)
        except ServerUnreachableError as error:
            raise OpenSearchFailed(str(error)) from error
        if response.status == 401:
            raise OpenSearchFailed("it answered 401: check OPENSEARCH_CREDENTIALS")
        try:
            document = json.loads(response.body)
        except ValueError:
            raise OpenSearchFailed(f"it answered {response.status} and no JSON") from None
        if not 200 <= response.status < 300 or not isinstance(document, dict):
            raise OpenSearchFailed(_error_message(response.status, document))
        return document


def _error_message(status: int, response: Any) -> str:
    error = response.get("error") if isinstance(response, dict) else None
    return f"it answered {status} {error.get('type', '') if isinstance(error, dict) else ''}".rstrip()
