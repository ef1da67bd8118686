"""Describes an option and its value for `anvil config` and the debug bundle, without revealing secrets."""

from __future__ import annotations

from anvil.s3.endpoints import redact_url
from anvil_site.configuration.option_definition import Option
from anvil_site.configuration.option_sources import format_option_value
from anvil_site.configuration.options import Options


def option_row(option: Option, options: Options) -> dict[str, str]:
    value = getattr(options, option.name)
    is_set = value not in (None, ())
    shown = ("(set)" if option.secret else format_option_value(value)) if is_set else ""
    return {
        "option": option.variable,
        "value": redact_url(shown) if "://" in shown and not option.kind.many else shown,
        "default": option.default,
        "aliases": ",".join(option.aliases),
        "type": option.kind.name,
        "reason": option.reason,
    }
