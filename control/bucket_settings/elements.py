"""Reads and edits the XML trees of bucket settings by paths such as `Filter/S3Key/FilterRule[Name=prefix]/Value`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from defusedxml import DefusedXmlException
from defusedxml.ElementTree import fromstring

_STEP: Final = re.compile(r"([^\[\]]+)(?:\[(\w+)=(\w+)\])?")


class UnreadableDocument(Exception):
    """A configuration document cannot be parsed."""


def read_xml(text: str) -> Element:
    """Parse an XML document and strip its namespaces. Raises `UnreadableDocument` if it is malformed."""
    try:
        root: Element = fromstring(text)
    except (ElementTree.ParseError, DefusedXmlException, ValueError) as error:
        raise UnreadableDocument(str(error)) from None
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
    return root


def write_xml(root: Element) -> str:
    ElementTree.indent(root)
    return ElementTree.tostring(root, encoding="unicode")


def texts_at(parent: Element, path: str) -> list[str]:
    """Return the text of every element at `path`, or an empty list if the path does not exist."""
    steps, name = _split(path)
    for step in steps:
        found = _child(parent, step)
        if found is None:
            return []
        parent = found
    return [each.text or "" for each in parent.findall(name)]


def put_texts(parent: Element, path: str, texts: Sequence[str]) -> None:
    """Set the elements at `path` to `texts`, creating missing ancestors.

    If `texts` is empty, remove the elements and any ancestors that become empty.
    """
    steps, name = _split(path)
    ancestors = [parent]
    for step in steps:
        found = _child(ancestors[-1], step)
        if found is None:
            if not texts:
                return
            found = _create_child(ancestors[-1], step)
        ancestors.append(found)
    present = ancestors[-1].findall(name)
    for element, text in zip(present, texts, strict=False):
        element.text = text
    for text in texts[len(present) :]:
        SubElement(ancestors[-1], name).text = text
    for element in present[len(texts) :]:
        ancestors[-1].remove(element)
    for container, child in zip(reversed(ancestors[:-1]), reversed(ancestors[1:]), strict=True):
        if texts or any(each.tag != _condition_name(child, steps) for each in child):
            return
        container.remove(child)


def _split(path: str) -> tuple[list[str], str]:
    *steps, name = path.split("/")
    return steps, name


def _child(parent: Element, step: str) -> Element | None:
    name, key, value = _parse_step(step)
    for element in parent.findall(name):
        if not key or (element.findtext(key) or "").strip().lower() == value.lower():
            return element
    return None


def _create_child(parent: Element, step: str) -> Element:
    name, key, value = _parse_step(step)
    element = SubElement(parent, name)
    if key:
        SubElement(element, key).text = value
    return element


def _condition_name(element: Element, steps: Sequence[str]) -> str:
    """Return the child tag by which the path selects `element`, such as `Name` for `FilterRule[Name=prefix]`."""
    return next((key for name, key, _ in map(_parse_step, steps) if name == element.tag and key), "")


def _parse_step(step: str) -> tuple[str, str, str]:
    match = _STEP.fullmatch(step)
    assert match is not None, f"no step of a path: {step}"
    return match[1], match[2] or "", match[3] or ""
