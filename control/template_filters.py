"""Filters that every console template can use without loading them. See `builtins` in the template settings."""

from __future__ import annotations

from django import template

from control.sizes import in_units

register = template.Library()


@register.filter
def filesizeformat(size: float | None) -> str:
    """Format a size in binary units. This replaces Django's filter, which labels 1,024 bytes as 1 KB."""
    return in_units(size or 0).replace(" ", "\N{NO-BREAK SPACE}")
