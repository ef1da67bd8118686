"""Defines the fields and rules of a settings tab, builds forms from documents, and applies submitted forms to them."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace
from typing import NamedTuple
from xml.etree.ElementTree import Element, SubElement

from control.bucket_settings.elements import put_texts, read_xml, texts_at, write_xml


class SettingKind(enum.Enum):
    TEXT = "text"
    NUMBER = "number"
    LINES = "lines"
    """A repeated element, edited as one value per line."""
    CHOICE = "choice"
    CHOICES = "choices"
    """A repeated element whose values are selected from a list."""


@dataclass(frozen=True, slots=True)
class SettingField:
    name: str
    label: str
    paths: tuple[str, ...]
    """The possible paths of the field in a document. The first that exists is used, or else the first in the list."""
    kind: SettingKind = SettingKind.TEXT
    choices: Mapping[str, str] = field(default_factory=dict)
    """The display label for each value."""
    suggests: str = ""
    """The name of the list that provides autocomplete suggestions, such as `webhooks`. It extends a choice."""
    required: bool = False
    kept: bool = False
    """Whether clearing the field leaves an empty element instead of removing it."""
    unset: str = ""
    """The label shown while the document has no value. This choice is no longer offered once a value is set."""
    help: str = ""

    def read(self, element: Element) -> list[str]:
        return texts_at(element, self._path(element))

    def write(self, element: Element, texts: list[str]) -> None:
        """Write the field's values to the document, leaving it untouched if they have not changed."""
        path = self._path(element)
        present = texts_at(element, path)
        if texts == present or (not texts and not any(present)):
            return
        put_texts(element, path, texts or ([""] if self.kept else []))

    def _path(self, element: Element) -> str:
        return next((path for path in self.paths if texts_at(element, path)), self.paths[0])


@dataclass(frozen=True, slots=True)
class RuleGroup:
    """A repeatable group of fields, such as the rules of a lifecycle configuration."""

    noun: str
    """The word for one rule in the user interface, such as "statement"."""
    tags: tuple[str, ...]
    fields: tuple[SettingField, ...]
    new: str
    """A document that contains the template for a new rule."""
    parent: str = ""
    """The element that contains the rules, or an empty string for the root."""

    def among(self, root: Element) -> list[Element]:
        container = root.find(self.parent) if self.parent else root
        return [] if container is None else [each for each in container if each.tag in self.tags]


@dataclass(frozen=True, slots=True)
class SettingsTab:
    name: str
    """The tab's name in URLs."""
    title: str
    about: str
    parameter: str
    """The S3 subresource, such as `lifecycle` in `GET /bucket?lifecycle`."""
    empty: str
    """The document to start from if the bucket has no such configuration."""
    operation: str = ""
    """The S3 operation that stores an XML document. Its model defines the JSON that the tab also accepts."""
    fields: tuple[SettingField, ...] = ()
    rules: RuleGroup | None = None
    removable: bool = True
    """Whether S3 has a request that deletes the document."""
    example: str = ""
    """An example document, shown if the bucket has no such configuration."""
    switch: str = ""
    """The label of the save button if saving the first document cannot be undone."""
    tidy: Callable[[Element], None] | None = None
    """A function that normalizes the document after a form has been applied."""
    read: Callable[[str], Element] = read_xml
    """The function that parses the document. It raises `UnreadableDocument` for invalid text."""
    write: Callable[[Element], str] = write_xml

    @property
    def has_form(self) -> bool:
        return bool(self.fields or self.rules)


class FormInput(NamedTuple):
    """A field with its input name and current values, ready for rendering."""

    field: SettingField
    name: str
    values: list[str]

    @property
    def text(self) -> str:
        return "\n".join(self.values)

    @property
    def rows(self) -> int:
        return min(max(2, len(self.values)), 12)

    @property
    def offered(self) -> list[tuple[str, str, bool]]:
        """The options as (value, label, selected), including values in the document that are not among the choices."""
        unset = {"": self.field.unset} if self.field.unset and not self.values else {}
        others = {value: value for value in self.values if value not in self.field.choices}
        known = {**unset, **self.field.choices, **others}
        return [(value, text, value in self.values) for value, text in known.items()]


class RuleInputs(NamedTuple):
    number: int
    inputs: list[FormInput]
    others: list[str]
    """The names of the rule's elements that the form does not show."""


def tab_inputs(tab: SettingsTab, root: Element) -> list[FormInput]:
    return _inputs(tab.fields, root, "")


def rule_inputs(tab: SettingsTab, root: Element) -> Iterator[RuleInputs]:
    if tab.rules is not None:
        for number, element in enumerate(tab.rules.among(root)):
            inputs = _inputs(tab.rules.fields, element, f"{number}-")
            yield RuleInputs(number, inputs, _hidden_elements(tab.rules.fields, element))


def new_rule_inputs(tab: SettingsTab) -> list[FormInput]:
    return [] if tab.rules is None else _inputs(tab.rules.fields, _new_rule(tab), "new-")


def apply_form(
    tab: SettingsTab, root: Element, given: Mapping[str, list[str]], *, add: bool, remove: int | None
) -> None:
    """Apply submitted form values to the document.

    A new rule is appended if `add` is true or the user edited its template.
    """
    _fill(tab.fields, root, given, "")
    if tab.rules is not None:
        present = tab.rules.among(root)
        for number, element in enumerate(present):
            _fill(tab.rules.fields, element, given, f"{number}-")
        new = _new_rule(tab)
        offered = deepcopy(new)
        _fill(tab.rules.fields, new, given, "new-")
        if add or _flatten(new) != _flatten(offered):
            _rules_parent(tab.rules, root).append(new)
        if remove is not None and remove < len(present):
            _rules_parent(tab.rules, root).remove(present[remove])
    if tab.tidy is not None:
        tab.tidy(root)


def is_empty_document(tab: SettingsTab, root: Element) -> bool:
    """Return whether the document has neither rules nor field values."""
    has_rules = tab.rules is not None and tab.rules.among(root)
    return not has_rules and not any(text for each in tab.fields for text in each.read(root))


def _inputs(fields: tuple[SettingField, ...], element: Element, prefix: str) -> list[FormInput]:
    return [FormInput(each, prefix + each.name, each.read(element)) for each in fields]


def _fill(fields: tuple[SettingField, ...], element: Element, given: Mapping[str, list[str]], prefix: str) -> None:
    if not any(prefix + each.name in given for each in fields):
        return  # These fields were not part of the form.
    for each in fields:
        values = given.get(prefix + each.name, [])
        if each.kind is SettingKind.LINES:
            values = [line.strip() for text in values for line in text.splitlines()]
        elif each.kind is not SettingKind.TEXT:
            values = [text.strip() for text in values]
        each.write(element, [text for text in values if text])


def with_choices(tab: SettingsTab, lists: Mapping[str, list[tuple[str, str]]]) -> SettingsTab:
    """Return the tab with the named lists of values and labels added to the choices of its rules."""
    if tab.rules is None:
        return tab
    fields = (
        replace(each, choices={**each.choices, **dict(lists.get(each.suggests, ()))}) for each in tab.rules.fields
    )
    return replace(tab, rules=replace(tab.rules, fields=tuple(fields)))


def tab_for_bucket(tab: SettingsTab, bucket: str) -> SettingsTab:
    """Return the tab with the bucket's name substituted into its template for new rules."""
    if tab.rules is None:
        return tab
    return replace(tab, rules=replace(tab.rules, new=tab.rules.new.replace("{bucket}", bucket)))


def _new_rule(tab: SettingsTab) -> Element:
    assert tab.rules is not None
    return tab.rules.among(tab.read(tab.rules.new))[0]


def _rules_parent(rules: RuleGroup, root: Element) -> Element:
    if not rules.parent:
        return root
    container = root.find(rules.parent)
    return SubElement(root, rules.parent) if container is None else container


def _flatten(element: Element) -> list[tuple[str, str]]:
    return [(each.tag, (each.text or "").strip()) for each in element.iter()]


def _hidden_elements(fields: tuple[SettingField, ...], element: Element) -> list[str]:
    """Return the names of the elements that no field shows. Partly shown ones include their remaining children."""
    rest = deepcopy(element)
    paths = [path for each in fields for path in each.paths]
    for path in paths:
        put_texts(rest, path, [])
    shown_in_part = {path.partition("/")[0] for path in paths}
    return [
        f"{each.tag} ({', '.join(dict.fromkeys(inner.tag for inner in each))})"
        if each.tag in shown_in_part
        else each.tag
        for each in rest
        if len(each) or (each.text or "").strip()
    ]
