"""Validates and normalises the configuration documents that Anvil stores and returns but does not act on."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.errors import S3Error
from s3gateway.xml.reader import Element
from s3gateway.xml.writer import XmlWriter


@dataclass(frozen=True, slots=True)
class ConfigSchema:
    root: str
    required: tuple[str, ...]
    """The required children of the root element."""
    choices: Mapping[str, frozenset[str]]
    """The allowed values for children of the root element, by name."""
    absent: str = "NoSuchConfiguration"
    """The error code to return if no document is stored, or "" if a default applies."""
    default: str = ""
    """The XML content of the default document."""


_BOOLEANS: Final = frozenset(("true", "false"))
_STATUS: Final = frozenset(("Enabled", "Disabled"))

SCHEMAS: Final[Mapping[DocumentKind, ConfigSchema]] = {
    DocumentKind.ACCELERATE: ConfigSchema(
        "AccelerateConfiguration", ("Status",), {"Status": frozenset(("Enabled", "Suspended"))}, absent=""
    ),
    DocumentKind.ANALYTICS: ConfigSchema("AnalyticsConfiguration", ("Id", "StorageClassAnalysis"), {}),
    DocumentKind.INTELLIGENT_TIERING: ConfigSchema(
        "IntelligentTieringConfiguration", ("Id", "Status", "Tiering"), {"Status": _STATUS}
    ),
    DocumentKind.INVENTORY: ConfigSchema(
        "InventoryConfiguration",
        ("Id", "IsEnabled", "IncludedObjectVersions", "Schedule", "Destination"),
        {"IsEnabled": _BOOLEANS, "IncludedObjectVersions": frozenset(("All", "Current"))},
    ),
    DocumentKind.METRICS: ConfigSchema("MetricsConfiguration", ("Id",), {}),
    DocumentKind.REQUEST_PAYMENT: ConfigSchema(
        "RequestPaymentConfiguration",
        ("Payer",),
        {"Payer": frozenset(("BucketOwner", "Requester"))},
        absent="",
        default="<Payer>BucketOwner</Payer>",
    ),
}


def normalize_config(form: ConfigSchema, root: Element, name: str) -> bytes:
    """Validate a document and return its normalised XML.

    `name` is the ID in the request, or "" if this kind has no IDs. Raises MalformedXML, or InvalidArgument if the
    document has a different ID.
    """
    present = {child.name: child.text.strip() for child in root.children}
    root.require_name(form.root)
    for required in form.required:
        if required not in present:
            raise root.malformed(f"needs <{required}>")
    for element, known in form.choices.items():
        if element in present and present[element] not in known:
            raise root.malformed(f"needs one of {', '.join(sorted(known))} in <{element}>")
    if name and present["Id"] != name:
        raise S3Error("InvalidArgument", fields={"ArgumentName": "id", "ArgumentValue": name})
    xml = XmlWriter(form.root)
    _write(xml, root.children)
    return xml.document()


def default_document(form: ConfigSchema) -> bytes:
    xml = XmlWriter(form.root)
    xml.raw(form.default)
    return xml.document()


def config_list_document(form: ConfigSchema, documents: Iterable[Element], token: str, next_token: str) -> bytes:
    xml = XmlWriter(f"List{form.root}sResult")
    xml.optional("ContinuationToken", token or None)
    for root in documents:
        xml.open(form.root)
        _write(xml, root.children)
        xml.close(form.root)
    xml.flag("IsTruncated", bool(next_token))
    xml.optional("NextContinuationToken", next_token or None)
    return xml.document()


def _write(xml: XmlWriter, elements: Iterable[Element]) -> None:
    for element in elements:
        if element.children:
            xml.open(element.name)
            _write(xml, element.children)
            xml.close(element.name)
        else:
            xml.text(element.name, element.text)
