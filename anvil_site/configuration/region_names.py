"""Passes the names of a renamed region to a node's processes, whose options may still have a former one."""

from __future__ import annotations

import os
from collections.abc import Sequence

from anvil_site.configuration.options import OPTIONS, Options

_FORMER_NAMES_VARIABLE = "ANVIL_INTERNAL_FORMER_REGIONS"
_FIRST_NAME_VARIABLE = "ANVIL_INTERNAL_FIRST_REGION"


def region_variables(name: str) -> dict[str, str]:
    """Return the variables that override every way of setting REGION."""
    [option] = [each for each in OPTIONS if each.variable == "REGION"]
    return dict.fromkeys(option.names, "") | {"REGION": name}


def former_name_variables(former_names: Sequence[str]) -> dict[str, str]:
    return {_FORMER_NAMES_VARIABLE: ",".join(former_names)} if former_names or former_region_names() else {}


def export_region(name: str, former_names: Sequence[str], first_name: str) -> None:
    os.environ.update(region_variables(name) | former_name_variables(former_names) | {_FIRST_NAME_VARIABLE: first_name})


def first_region_name(options: Options) -> str:
    """Return the name with which the regional database began. A renaming does not change it."""
    return os.environ.get(_FIRST_NAME_VARIABLE) or options.region


def former_region_names() -> tuple[str, ...]:
    return tuple(filter(None, os.environ.get(_FORMER_NAMES_VARIABLE, "").split(",")))
