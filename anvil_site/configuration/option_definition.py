"""The types that describe an option and report invalid values."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Any

from anvil_site.configuration.option_kinds import OptionKind

ADVICE_FOR_SECRETS = "a node with database URLs generates no secrets; set it, or name a file that holds it with _FILE"


@dataclasses.dataclass(frozen=True, slots=True)
class Option:
    """The definition of one option. `default` is text as an operator would write it, or "" if there is none."""

    name: str
    variable: str
    kind: OptionKind
    default: str
    reason: str
    aliases: tuple[str, ...] = ()
    unit: str = ""
    secret: bool = False
    reloadable: bool = False
    """Whether SIGHUP applies a new value without a restart."""

    @property
    def flag(self) -> str:
        return flag(self.variable)

    @property
    def variables(self) -> tuple[str, ...]:
        return (self.variable, *self.aliases)

    @property
    def names(self) -> tuple[str, ...]:
        """The variables, and those that name a file with the value."""
        return tuple(f"{variable}{end}" for variable in self.variables for end in ("", "_FILE"))


class InvalidOptions(Exception):
    """One or more options are invalid or missing. `problems` has a line for each, and the message lists them all."""

    def __init__(self, problems: Sequence[str]) -> None:
        self.problems = tuple(problems)
        noun = "option is" if len(self.problems) == 1 else "options are"
        super().__init__("\n".join([f"{len(self.problems)} {noun} wrong:", *(f"  {line}" for line in self.problems)]))


def option(
    variable: str,
    kind: OptionKind,
    default: str,
    reason: str,
    *,
    aliases: tuple[str, ...] = (),
    unit: str = "",
    secret: bool = False,
    reloadable: bool = False,
) -> Any:
    return dataclasses.field(
        metadata={
            "variable": variable,
            "kind": kind,
            "default": default,
            "reason": reason,
            "aliases": aliases,
            "unit": unit,
            "secret": secret,
            "reloadable": reloadable,
        }
    )


def flag(variable: str) -> str:
    return "--" + variable.lower().replace("_", "-")
