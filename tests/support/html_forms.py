"""Reads the forms of a page, and gives the fields that a browser would submit for each of their buttons."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from html.parser import HTMLParser
from typing import Self
from urllib.parse import urljoin

Fields = dict[str, list[str]]
_Buttons = dict[tuple[str, str], None]


@dataclass
class Form:
    """A form together with one of its buttons."""

    url: str
    fields: Fields = field(default_factory=dict)
    kinds: dict[str, str] = field(default_factory=dict)
    """The type of each control, including those that submit nothing, such as an unchecked box."""
    options: Fields = field(default_factory=dict)
    button: str = ""
    is_confirmation: bool = False

    def filled(self, **values: str) -> Self:
        return replace(self, fields=self.fields | {name: [value] for name, value in values.items()})

    def value(self, name: str) -> str:
        return "".join(self.fields.get(name, ()))


def forms_of(url: str, page: str) -> list[Form]:
    """Return the forms that use POST, once for each distinct button."""
    parser = _FormParser(url)
    parser.feed(page)
    return [
        replace(form.filled(**{name: value}), button=f"{name}={value}") if name else form
        for form, buttons in parser.found.values()
        for name, value in buttons
    ]


class _FormParser(HTMLParser):
    def __init__(self, url: str) -> None:
        super().__init__()
        self.found: dict[str, tuple[Form, _Buttons]] = {}
        self._url = url
        self._form: Form | None = None
        self._buttons: _Buttons = {}
        self._textarea = self._select = ""
        self._is_multiple = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attrs}
        if tag == "form" and given.get("method", "").lower() == "post":
            is_confirmation = "anvil-confirmation" in given.get("class", "")
            self._form = Form(urljoin(self._url, given.get("action", "")), is_confirmation=is_confirmation)
            self._buttons = {}
            self.found[given.get("id") or str(len(self.found))] = (self._form, self._buttons)
        elif given.get("type") == "submit" and given.get("form") in self.found:
            self.found[given["form"]][1][given.get("name", ""), given.get("value", "")] = None
        elif self._form is not None and "disabled" not in given:
            self._add_control(self._form, tag, given)

    def _add_control(self, form: Form, tag: str, given: dict[str, str]) -> None:
        name, value = given.get("name", ""), given.get("value", "")
        kind = given.get("type", {"input": "text", "button": "submit"}.get(tag, tag))
        if kind == "submit":
            self._buttons[name, value] = None
        elif tag == "option" and self._select:
            form.options[self._select].append(value)
            if self._is_multiple:
                form.fields[self._select] += [value] * ("selected" in given)
            elif "selected" in given or not form.fields[self._select]:
                form.fields[self._select] = [value]
        elif name and tag in ("input", "textarea", "select"):
            form.kinds[name] = "readonly" if "readonly" in given else kind
            if tag == "select":
                self._select, self._is_multiple = name, "multiple" in given
                form.fields[name], form.options[name] = [], []
            elif kind not in ("checkbox", "radio"):
                form.fields.setdefault(name, []).append(value)
                self._textarea = name if tag == "textarea" else ""
            elif "checked" in given:
                form.fields.setdefault(name, []).append(value or "on")

    def handle_data(self, data: str) -> None:
        if self._form is not None and self._textarea:
            self._form.fields[self._textarea][-1] += data.removeprefix("\n")

    def handle_endtag(self, tag: str) -> None:
        if tag in ("textarea", "select"):
            self._textarea = self._select = ""
        elif tag == "form":
            self._form = None
