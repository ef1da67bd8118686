"""Selects a request's operation by its method, scope, subresource and required parameters.

Strict matching protects data: `DELETE /bucket?versioning` must never be treated as DeleteBucket. An S3 subresource that
the method does not support is therefore rejected, and so is a parameter that looks like an unknown subresource. Other
unknown parameters are ignored, because clients add their own.
"""

from __future__ import annotations

from collections.abc import Sequence
from difflib import get_close_matches
from typing import Final

from dataplane.contracts.minio_differences import MinioDifference
from s3gateway.http.errors import S3Error, not_implemented
from s3gateway.http.minio_clients import REPLICATION_PARAMETERS, minio_refusal
from s3gateway.http.request import QueryParams, S3Request
from s3gateway.routing.spec import Operation, ResourceScope

COPY_SOURCE = b"x-amz-copy-source"
_MAY_BE_EMPTY: Final = frozenset(
    (
        *("versionid", "prefix", "suffix", "delimiter", "encoding-type", "fetch-owner", "metadata", "list-type"),
        *("marker", "start-after", "continuation-token", "bucket-region", "events", "ping", "max-keys", "max-parts"),
        *("max-buckets", "max-uploads", "key-marker", "version-id-marker", "upload-id-marker", "part-number-marker"),
        *("after", "initial", "last-event-id"),
    )
)
"""The parameters, in lower case, that clients send without a value although they select no operation."""
_HEADER_PREFIXES: Final = ("x-", "content-", "cache-", "response-", "expires")
"""The beginnings of the headers that a presigned URL can carry as parameters."""
_MISSPELLING_SIMILARITY: Final = 0.85


class _RouteGroup:
    """The operations of one method and scope: the default, its copy variant, and the rest, most specific first."""

    __slots__ = ("bare_required", "plain", "plain_copy", "rows", "selectors")

    def __init__(self) -> None:
        self.plain: Operation | None = None
        self.plain_copy: Operation | None = None
        self.rows: list[Operation] = []
        self.bare_required: frozenset[str] = frozenset()
        self.selectors: dict[str, str] = {}
        """The parameters that change what a request does, by their names in lower case."""

    def add(self, row: Operation) -> None:
        if row.subresource or row.required or row.equals:
            self.rows.append(row)
        elif row.copy_source:
            self.plain_copy = row
        else:
            self.plain = row

    def seal(self) -> None:
        self.rows.sort(
            key=lambda row: (bool(row.subresource), len(row.required) + len(row.equals), row.copy_source), reverse=True
        )
        self.bare_required = frozenset(name for row in self.rows if not row.subresource for name in row.required)
        self.selectors = {name.lower(): name for row in self.rows for name in (row.subresource, *row.required) if name}
        if self.plain is not None and self.plain.name == "DeleteObject":
            self.selectors["versionid"] = "versionId"

    def misspelled_as(self, lower: str) -> str | None:
        """Return the selector that a parameter's name, in lower case, resembles."""
        similar = get_close_matches(lower, self.selectors, 1, _MISSPELLING_SIMILARITY)
        return self.selectors[similar[0]] if similar and similar[0] != lower else None


class Router:
    def __init__(self, operations: Sequence[Operation]) -> None:
        self._groups: dict[tuple[str, ResourceScope], _RouteGroup] = {}
        self._paths: dict[tuple[str, bytes], Operation] = {}
        self._control: dict[str, Operation] = {}
        for row in operations:
            if row.superseded_by:
                continue
            if row.of_control:
                self._control[row.method] = row
            elif row.path:
                self._paths[row.method, row.path] = row
            else:
                self._groups.setdefault((row.method, row.scope), _RouteGroup()).add(row)
        for group in self._groups.values():
            group.seal()
        self._subresources = frozenset(row.subresource for row in operations if row.subresource)
        self._strict = self._subresources | {"uploadId"}
        self._spellings = {name.lower(): name for name in (*self._strict, "partNumber", "versionId")}

    def match_path(self, method: str, raw_path: bytes) -> Operation | None:
        """Return the operation that has this fixed path instead of a bucket address, or None."""
        return self._paths.get((method, raw_path))

    def match_control(self, method: str) -> Operation:
        """Return the S3 Control operation for a method. Raises MethodNotAllowed."""
        row = self._control.get(method)
        if row is None:
            allowed = ", ".join(sorted(self._control)).encode()
            raise S3Error(
                "MethodNotAllowed", fields={"Method": method, "ResourceType": "TAGS"}, headers=((b"allow", allowed),)
            )
        return row

    def match(self, request: S3Request, scope: ResourceScope) -> Operation:
        """Return the request's operation.

        Raises MethodNotAllowed, NotImplemented for an unknown subresource, or InvalidArgument for conflicting or
        missing parameters.
        """
        group = self._groups.get((request.method, scope))
        if group is None:
            raise self._not_allowed(request.method, scope, scope.value)
        copy = group.plain_copy is not None and COPY_SOURCE in request.headers
        if not request.raw_query:
            row = group.plain_copy if copy else group.plain
            if row is None:
                raise self._not_allowed(request.method, scope, scope.value)
            return row
        return self._match_query(request.method, scope, group, request.query, copy)

    def _match_query(
        self, method: str, scope: ResourceScope, group: _RouteGroup, query: QueryParams, copy: bool
    ) -> Operation:
        names = query.names
        subresources = self._subresources & names
        if len(subresources) > 1:
            listed = ", ".join(sorted(subresources))
            raise S3Error(
                "InvalidArgument",
                f"Conflicting query string parameters: {listed}",
                fields={"ArgumentName": "ResourceType", "ArgumentValue": sorted(subresources)[0]},
            )
        for row in group.rows:
            if (
                (not row.subresource or row.subresource in subresources)
                and (not row.copy_source or copy)
                and all(name in query for name in row.required)
                and all(query.find(name) == value for name, value in row.equals)
            ):
                found = row
                break
        else:
            plain = group.plain_copy if copy else group.plain
            if plain is None:
                self._reject_unused_parameters(method, scope, group, query, frozenset())
                raise self._not_allowed(method, scope, scope.value)
            found = plain
        self._reject_unused_parameters(method, scope, group, query, frozenset((found.subresource, *found.required)))
        # Links to objects get all kinds of parameters, for example to bypass caches, and reading one does no harm.
        if not found.subresource and found.name not in ("GetObject", "HeadObject"):
            self._reject_unknown_subresources(found, group, query)
        return found

    def _reject_unknown_subresources(self, found: Operation, group: _RouteGroup, query: QueryParams) -> None:
        """Reject parameters without a value, and misspelled selectors. Either may ask for another operation."""
        for name, value in query.pairs:
            if name in found.required or (name, value) in found.equals:
                continue
            lower = name.lower()
            if self._spellings.get(lower, name) != name:
                advice = f"Did you mean {self._spellings[lower]}?"
            elif not name or lower in _MAY_BE_EMPTY or lower.startswith(_HEADER_PREFIXES):
                continue
            elif (not value or found.method not in ("GET", "HEAD")) and (meant := group.misspelled_as(lower)):
                advice = f"Did you mean {meant}?"
            elif not value:
                advice = f"Check its spelling. Without it, this request would call {found.name}."
            else:
                continue
            raise not_implemented(f"The parameter ?{name[:100]}", advice)

    def _reject_unused_parameters(
        self, method: str, scope: ResourceScope, group: _RouteGroup, query: QueryParams, used: frozenset[str]
    ) -> None:
        """Reject query parameters that select an operation in S3 but that the matched operation does not use."""
        for name in query.names:
            if name in used:
                continue
            if name in REPLICATION_PARAMETERS and scope is ResourceScope.BUCKET:
                raise minio_refusal(MinioDifference.REPLICATION_STATUS)
            if name in self._subresources:
                for row in group.rows:
                    missing = [required for required in row.required if required not in query]
                    if row.subresource == name and missing:
                        raise _missing(missing[0])
                raise self._not_allowed(method, scope, name)
            if name in group.bare_required:
                missing = [required for required in sorted(group.bare_required) if required not in query]
                if missing:
                    raise _missing(missing[0])
            if name in self._strict:
                raise self._not_allowed(method, scope, name)

    def _not_allowed(self, method: str, scope: ResourceScope, resource: str) -> S3Error:
        allowed = sorted(
            {
                group_method
                for (group_method, group_scope), group in self._groups.items()
                if group_scope is scope
                and (
                    (resource == scope.value and group.plain is not None)
                    or any(resource == row.subresource or resource in row.required for row in group.rows)
                )
            }
        )
        return S3Error(
            "MethodNotAllowed",
            fields={"Method": method, "ResourceType": resource.upper()},
            headers=((b"allow", ", ".join(allowed).encode()),),
        )


def _missing(name: str) -> S3Error:
    return S3Error(
        "InvalidArgument",
        f"This operation requires the query parameter {name}.",
        fields={"ArgumentName": name, "ArgumentValue": ""},
    )
