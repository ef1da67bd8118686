"""Defines the argument that the handlers of catalog operations receive."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from dataplane.access.mandates import Mandate
from dataplane.contracts.principals import Principal
from dataplane.tables.documents import Document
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
        return namespace_in_url(self.path["namespace"])

    @property
    def table(self) -> TableName:
        return TableName(self.namespace, check_name(self.path["table"], "table"))


def namespace_in_url(text: str) -> str:
    """Parse the namespace of a URL. No level contains a dot, so a dot is accepted as a separator too."""
    return parse_namespace(text.replace(".", SEPARATOR).split(SEPARATOR))
