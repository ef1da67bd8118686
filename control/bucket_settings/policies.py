"""Converts JSON policies to and from the element trees used for XML documents, preserving unedited values."""

from __future__ import annotations

import json
from typing import Any, Final
from xml.etree.ElementTree import Element, SubElement

from control.bucket_settings.elements import UnreadableDocument

_RAW: Final = "raw"
"""The attribute that holds a leaf's original JSON value, which is written back if the text is unchanged."""
_LISTED: Final = "listed"
"""The attribute that marks a list member, so that a list with one item remains a list."""
_MAPPING: Final = "mapping"
_ANY_PRINCIPAL: Final = "*"


def read_policy(text: str) -> Element:
    """Parse a policy into an element tree. Raises `UnreadableDocument` if it is not a JSON object."""
    try:
        value = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise UnreadableDocument(str(error)) from None
    if not isinstance(value, dict):
        raise UnreadableDocument("A policy is a JSON object.")
    root = Element("Policy", {_MAPPING: "1"})
    for name, each in value.items():
        _add(root, name, each)
    return root


def write_policy(root: Element) -> str:
    return json.dumps(_value(root), indent=2, ensure_ascii=False)


def _add(parent: Element, name: str, value: Any, *, listed: bool = False) -> None:
    if isinstance(value, list) and value and not listed:
        for each in value:
            _add(parent, name, each, listed=True)
        return
    if name == "Principal" and value == _ANY_PRINCIPAL:
        value = {
            "AWS": _ANY_PRINCIPAL
        }  # This form is equivalent, and lets one field edit both `*` and named principals.
    element = SubElement(parent, name, {_LISTED: "1"} if listed else {})
    if isinstance(value, dict) and value:
        element.set(_MAPPING, "1")
        for key, each in value.items():
            _add(element, key, each)
    else:
        element.text = value if isinstance(value, str) else json.dumps(value)
        element.set(_RAW, json.dumps(value))


def _value(element: Element) -> Any:
    if not len(element) and not element.get(_MAPPING):
        raw = json.loads(element.get(_RAW, '""'))
        unchanged = element.text == (raw if isinstance(raw, str) else json.dumps(raw))
        return raw if unchanged else element.text or ""
    members: dict[str, list[Element]] = {}
    for child in element:
        members.setdefault(child.tag, []).append(child)
    return {
        name: [_value(each) for each in same] if len(same) > 1 or same[0].get(_LISTED) else _value(same[0])
        for name, same in members.items()
    }
