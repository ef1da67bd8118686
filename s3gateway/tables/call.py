"""Defines the argument that the handlers of catalog operations receive."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from dataplane.access.mandates import Mandate
from dataplane.contracts.principals import Principal
from dataplane.tables.documents import Document
from dataplane.tables.errors import CatalogError, ErrorKind
from dataplane.tables.names import TableName, check_name, parse_namespace
from dataplane.tables.warehouse import Warehouse
from s3gateway.http.request import S3Request

SEPARATOR: Final = "\x1f"
"""The character between the levels of a namespace in a URL."""


@dataclass(frozen=True, slots=True)
class CatalogCall:
    request: S3Request
    path: Mapping[str, str]
    """The decoded parameters of the route."""
    body: Document
    principal: Principal
    mandate: Mandate
    warehouse: Warehouse
    now_seconds: float

    @property
    def namespace(self) -> str:
        with self._looking_up(ErrorKind.NO_NAMESPACE):
            return namespace_in_url(self.path["namespace"])

    @property
    def table(self) -> TableName:
        with self._looking_up(ErrorKind.NO_TABLE):
            return TableName(namespace_in_url(self.path["namespace"]), check_name(self.path["table"], "table"))

    @property
    def base_table(self) -> TableName | None:
        """The table that the URL's namespace would name. Engines ask for `TABLE.snapshots` in such a namespace."""
        namespace, _, name = self.path["namespace"].rpartition(
            SEPARATOR if SEPARATOR in self.path["namespace"] else "."
        )
        return TableName(namespace_in_url(namespace), name) if namespace else None

    @contextmanager
    def _looking_up(self, absent: ErrorKind) -> Iterator[None]:
        """Report an invalid name in a lookup as absent, because engines try several readings of a name in turn."""
        try:
            yield
        except CatalogError as error:
            if self.request.method in ("GET", "HEAD"):
                raise CatalogError(absent, str(error)) from None
            raise


def namespace_in_url(text: str) -> str:
    """Parse the namespace of a URL. No level contains a dot, so a dot is accepted as a separator too."""
    return parse_namespace(text.replace(".", SEPARATOR).split(SEPARATOR))
