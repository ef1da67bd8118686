"""Passes the names of a renamed region to a node's processes, whose options may still have a former one."""

from __future__ import annotations

import os
from collections.abc import Sequence

from anvil_site.configuration.options import OPTIONS

_FORMER_NAMES_VARIABLE = "ANVIL_INTERNAL_FORMER_REGIONS"


def region_variables(name: str) -> dict[str, str]:
    """Return the variables that override every way of setting REGION."""
    [option] = [each for each in OPTIONS if each.variable == "REGION"]
    return dict.fromkeys(option.names, "") | {"REGION": name}


def export_region(name: str, former_names: Sequence[str]) -> None:
    os.environ.update(region_variables(name) | {_FORMER_NAMES_VARIABLE: ",".join(former_names)})


def former_region_names() -> tuple[str, ...]:
    return tuple(filter(None, os.environ.get(_FORMER_NAMES_VARIABLE, "").split(",")))
