"""Converts a bucket's S3 documents between XML and the form that `aws s3api` uses."""

from __future__ import annotations

import json
from datetime import datetime
from typing import Any
from xml.etree.ElementTree import Element, SubElement

from botocore.parsers import create_parser

from anvil_site.apply.source import Entry
from control.bucket_settings.cli_json import json_to_xml, s3_model
from control.bucket_settings.elements import UnreadableDocument, read_xml, write_xml

_RULE_IDS = {"Rule": "ID", **{f"{kind}Configuration": "Id" for kind in ("Topic", "Queue", "CloudFunction")}}
_WITH_RULE_IDS = ("LifecycleConfiguration", "ReplicationConfiguration", "NotificationConfiguration")


def to_xml(operation: str, entry: Entry) -> str:
    """Return the body of a Put operation. The entry is either its fields or its XML. Raises `Mistake`."""
    shape = s3_model().operation_model(operation).input_shape
    try:
        if entry.is_scalar and entry.text().lstrip().startswith("<"):
            root = read_xml(entry.text().strip())
        else:
            value = _convert(entry, shape.members[shape.serialization["payload"]])
            root = read_xml(json_to_xml(operation, json.dumps(value)))
    except UnreadableDocument as error:
        raise entry.mistake(" ".join(str(error).split())) from None
    # S3 would generate another ID each time, and no run would find the rules unchanged.
    for number, rule in enumerate(root if root.tag in _WITH_RULE_IDS else (), 1):
        if (name := _RULE_IDS.get(rule.tag)) and rule.find(name) is None:
            SubElement(rule, name).text = f"rule-{number}"
    return write_xml(root)


def from_xml(put_operation: str, get_operation: str, text: str) -> Any:
    """Return a document's fields, or its XML if it has elements that `aws s3api` does not know."""
    shape = s3_model().operation_model(get_operation).output_shape
    value = create_parser("rest-xml").parse({"status_code": 200, "headers": {}, "body": text.encode()}, shape)
    del value["ResponseMetadata"]
    value = json.loads(json.dumps(value.get(shape.serialization.get("payload"), value), default=datetime.isoformat))
    try:
        is_complete = canonical(json_to_xml(put_operation, json.dumps(value))) == canonical(text)
    except UnreadableDocument:
        is_complete = False
    return value if is_complete else write_xml(read_xml(text)) + "\n"


def canonical(text: str) -> object:
    """Return a value that is equal for documents that differ only in their layout and the order of their fields."""

    def of(element: Element) -> tuple[str, str, list[Any]]:
        children = sorted(map(of, element), key=lambda child: child[0])
        content = "" if children else element.text or ""
        return element.tag, content.replace(".000Z", "Z") if element.tag == "Date" else content, children

    return of(read_xml(text))[2] if text.lstrip().startswith("<") else json.loads(text)


def _convert(entry: Entry, shape: Any) -> Any:
    match shape.type_name:
        case "structure":
            fields = entry.fields(shape.members, shape.required_members)
            return {name: _convert(each, shape.members[name]) for name, each in fields.items()}
        case "list":
            return [_convert(each, shape.member) for each in entry.one_or_more()]
        case "boolean":
            return entry.boolean()
        case "integer" | "long":
            return entry.integer()
        case _:
            return entry.text()
