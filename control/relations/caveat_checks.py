"""Validates and evaluates caveats. The CEL interpreter is optional, so it is imported on first use."""

from __future__ import annotations

from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any

from control.relations.caveat_budget import CaveatBudget, current_budget
from dataplane.errors import InvalidArgument
from dataplane.relations.evaluate import CaveatEvaluator, PermissionResult
from dataplane.relations.relationship import Relationship
from dataplane.relations.schema import Schema
from dataplane.runtime.extras import install_advice


def check_caveats(schema: Schema) -> None:
    """Raise `InvalidArgument` if a caveat of the schema could not be evaluated."""
    for caveat in schema.caveats.values():
        _require_interpreter(caveat.name)
        from dataplane.relations.caveats import check_caveat  # noqa: PLC0415

        check_caveat(caveat)


def check_caveat_values(schema: Schema, relationship: Relationship) -> None:
    """Raise `InvalidArgument` if a value stored with the relationship does not have its parameter's type."""
    if relationship.caveat and relationship.context:
        _require_interpreter(relationship.caveat)
        from dataplane.relations.caveats import to_cel_values  # noqa: PLC0415

        to_cel_values(schema.caveats[relationship.caveat], relationship.context)


def caveat_evaluator(schema: Schema, context: Mapping[str, Any]) -> CaveatEvaluator:
    """Return a function that evaluates a relationship's caveat with the given context."""
    budget = current_budget.get() or CaveatBudget()

    def evaluate(relationship: Relationship) -> PermissionResult:
        from dataplane.relations.caveats import evaluate_caveat  # noqa: PLC0415

        budget.begin()
        try:
            return evaluate_caveat(schema.caveats[relationship.caveat], relationship.context, context, budget.step)
        finally:
            budget.charge()

    return evaluate


def _require_interpreter(caveat: str) -> None:
    if find_spec("celpy") is None:
        raise InvalidArgument("caveat", caveat, f"caveats need an extra: {install_advice('relations')}")
