"""Words the refusal of a settings form with the labels of its fields, instead of XML elements and positions."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from control.bucket_settings.elements import read_xml
from control.bucket_settings.fields import SettingField, SettingKind, SettingsTab

_POSITION: Final = re.compile(r".*?: line (?P<line>\d+), column \d+: (?P<problem><\w+> .*)", re.DOTALL)
_TAG: Final = re.compile(r"(?:\b(?:an?|one) (?=<))?<(\w+)>")


def without_position(message: str) -> str:
    """Remove the position from the refusal of XML that the user has not seen."""
    return found["problem"] if (found := _POSITION.fullmatch(message)) else message


def in_words_of_form(tab: SettingsTab, document: str, message: str) -> str:
    """Reword the gateway's refusal of a `document` that `write_xml` wrote, which has one element on each line."""
    if (found := _POSITION.fullmatch(message)) is None:
        return message
    root = read_xml(document)
    earlier = "\n".join(document.split("\n")[: int(found["line"]) - 1])
    element = [*root.iter(), root][len(re.findall(r"<\w", earlier))]
    subject, owner, fields = next(
        each for each in reversed(list(_sections(tab, root))) if any(element is inner for inner in each[1].iter())
    )
    # Fields of different parents can end in the same tag, such as Days.
    inside = [each for each in fields if element is owner or element.tag in _steps(each)]
    if exact := [each for each in inside if any(element in owner.findall(_xpath(path)) for path in each.paths)]:
        inside = exact

    def label(tag: re.Match[str]) -> str:
        labels = [f"“{each.label}”" for each in inside if tag[1] in _steps(each)]
        return " or ".join(labels) or re.sub(r"(?<=[a-z])(?=[A-Z])", " ", tag[1]).lower()

    first, _, rest = found["problem"].partition(" ")
    if element is owner or (not exact and "<" in rest):  # The element only groups the fields that the rest names.
        return f"{subject} {_TAG.sub(label, rest)}"
    return f"{subject}: {_TAG.sub(label, f'{first} {rest}')}"


def form_mistakes(tab: SettingsTab, root: Element, stored: str) -> list[str]:
    """Describe the empty required fields, and the new values with a space at one end, which nobody can see."""
    mistakes, known = [], {each.text for each in tab.read(stored or tab.empty).iter()}
    for subject, owner, fields in _sections(tab, root):
        for field in fields:
            values = field.read(owner)
            if field.required and not any(values):
                mistakes.append(f"{subject} needs “{field.label}”.")
            mistakes += (
                f"{subject}: “{field.label}” begins or ends with a space. Remove it, or edit the document if the "
                "space is intended."
                for value in values
                if field.kind is SettingKind.TEXT and value != value.strip() and value not in known
            )
    return mistakes


def _sections(tab: SettingsTab, root: Element) -> Iterator[tuple[str, Element, tuple[SettingField, ...]]]:
    """Yield the name, the element and the fields of the whole form, and then of each rule."""
    yield tab.title, root, tab.fields
    if tab.rules is not None:
        for number, rule in enumerate(tab.rules.among(root), start=1):
            yield f"{tab.rules.noun.capitalize()} {number}", rule, tab.rules.fields


def _steps(field: SettingField) -> set[str]:
    return {step.partition("[")[0] for path in field.paths for step in path.split("/")}


def _xpath(path: str) -> str:
    return re.sub(r"=(\w+)\]", r"='\1']", path)
