"""Words the error of a service for a page, and finds the form field that caused it."""

from __future__ import annotations

import re

from django import forms
from django.utils.text import capfirst

from dataplane.errors import BadInput, DomainError, InvalidArgument, MalformedPolicy, WrongRegion


def error_text(error: DomainError, label: str = "") -> str:
    """Word an error for a page, without the `field = value` notation that suits commands and the REST API."""
    if not isinstance(error, InvalidArgument):
        return str(error)
    value = "" if error.value in ("", None, "(hidden)") else f" “{error.value}”"
    return f"{capfirst(label or _words(error.name))}{value}: {error.reason}"


def add_service_error(form: forms.BaseForm, error: DomainError) -> None:
    """Show an error next to the field that caused it, or above the form if no single field did."""
    field = _field_by_name(form, error) or _field_by_value(form, error)
    label = str(form[field].label) if field else ""
    form.add_error(field or _only_candidate(form, error), error_text(error, label))


def _field_by_name(form: forms.BaseForm, error: DomainError) -> str | None:
    """Match the name of an argument, such as `tenant name` or `weight`, with that of a field or with its label."""
    if isinstance(error, WrongRegion) and "region" in form.fields:
        return "region"
    if not isinstance(error, InvalidArgument):
        return None
    name = _words(error.name).lower().replace(" ", "_")
    if name in form.fields:
        return name
    matches = [
        field.name
        for field in form
        if name == str(field.label).lower().replace(" ", "_")
        or name.endswith(f"_{field.name}")
        or field.name.endswith(f"_{name}")
    ]
    return matches[0] if len(matches) == 1 else None


def _field_by_value(form: forms.BaseForm, error: DomainError) -> str | None:
    value = next((getattr(error, each) for each in ("value", "name", "bucket") if hasattr(error, each)), None)
    if not value or not isinstance(value, str):
        return None
    # A name may be reported with its tenant, as in `acme/web`.
    spellings = (value, value.partition("/")[2] or value)
    return next((name for name, given in form.cleaned_data.items() if given in spellings), None)


def _only_candidate(form: forms.BaseForm, error: DomainError) -> str | None:
    if isinstance(error, MalformedPolicy):
        names = [name for name, field in form.fields.items() if field.widget.attrs.get("spellcheck") == "false"]
    else:
        names = form.changed_data if isinstance(error, BadInput) else []
    return names[0] if len(names) == 1 else None


def _words(name: str) -> str:
    return re.sub(r"(?<=[a-z])[A-Z]+", lambda match: f" {match[0].lower()}", name).replace("_", " ")
