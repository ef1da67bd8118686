"""Extends the CEL interpreter with limits on time and memory, of which it has none."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

import re2  # type: ignore[import-untyped]
from celpy import celtypes
from celpy.evaluation import Activation, CELEvalError, Evaluator

from dataplane.errors import OverLimit
from dataplane.relations.caveat_limits import ELEMENT_BYTES, MAX_COMPUTED_BYTES

_MAX_MESSAGE_CHARACTERS: Final = 300
_MAX_REGEX_BYTES: Final = 1 << 20
_MAX_REGEX_STEPS: Final = 50_000_000
"""The limit on a pattern's instructions times the length of its text, because a search cannot be interrupted."""


def value_bytes(value: object, limit: int) -> int:
    """Return the size of a value with everything in it. Counting stops as soon as it exceeds `limit`."""
    size, pending = 0, [value]
    while pending and size <= limit:
        item = pending.pop()
        if isinstance(item, (str, bytes)):
            size += len(item)
        elif isinstance(item, (list, dict)):
            size += ELEMENT_BYTES * len(item)
            if size <= limit:
                pending += item
                pending += item.values() if isinstance(item, dict) else ()
    return size


def matches(text: str, pattern: str) -> celtypes.BoolType | CELEvalError:
    """Implement CEL's `matches` with limits."""
    options = re2.Options()
    options.max_mem, options.log_errors = _MAX_REGEX_BYTES, False
    try:
        compiled = re2.compile(pattern, options)
    except re2.error as error:
        return CELEvalError("match error", type(error), error.args)
    if compiled.programsize * len(text) > _MAX_REGEX_STEPS:
        raise OverLimit(f"The pattern {str(pattern)[:80]!r} is too complex for a text of {len(text):,} characters.")
    return celtypes.BoolType(compiled.search(text) is not None)


@dataclass(slots=True)
class Allowance:
    """What one evaluation, including its loops, may still use."""

    check_time: Callable[[], None]
    """Raises `OverLimit` if the evaluation must stop."""
    left_bytes: int = MAX_COMPUTED_BYTES


class BoundedEvaluator(Evaluator):
    """An evaluator that raises `OverLimit` when its allowance is used up."""

    def __init__(self, ast: Any, activation: Activation, allowance: Allowance) -> None:
        super().__init__(ast, activation)
        self._allowance = allowance

    def sub_evaluator(self, ast: Any) -> Evaluator:
        return BoundedEvaluator(ast, self.activation, self._allowance)

    def visit_children(self, tree: Any) -> list[Any]:
        self._allowance.check_time()
        # Calling the base class would add two frames to each level, and lower the possible depth of an expression.
        results = [self.visit(child) if hasattr(child, "children") else child for child in tree.children]
        for result in results:
            if isinstance(result, CELEvalError):  # An error quotes its operands' errors, and doubles with each level.
                result.args = (str(result.args[0])[:_MAX_MESSAGE_CHARACTERS],)
        return results

    def build_ss_macro_eval(self, child: Any) -> Callable[[Any], Any]:
        """Ignore the third and later errors of `all` and `exists`, which cannot change the result but enlarge it."""
        evaluate, errors = super().build_ss_macro_eval(child), 0
        neutral = celtypes.BoolType(child.children[1] == "all")

        def evaluate_item(item: Any) -> Any:
            nonlocal errors
            if isinstance(result := evaluate(item), celtypes.BoolType):
                return result
            errors += 1
            return result if errors <= 2 else neutral

        return evaluate_item

    def addition(self, tree: Any) -> Any:
        result = super().addition(tree)
        return result if len(tree.children) == 1 else self._counted(result)

    def member_dot_arg(self, tree: Any) -> Any:
        return self._counted(super().member_dot_arg(tree))

    def primary(self, tree: Any) -> Any:
        result = super().primary(tree)
        return result if tree.children[0].data in ("ident", "dot_ident", "paren_expr") else self._counted(result)

    def _counted(self, value: Any) -> Any:
        allowance = self._allowance
        allowance.left_bytes -= value_bytes(value, allowance.left_bytes)
        if allowance.left_bytes < 0:
            raise OverLimit(f"A caveat builds more than {MAX_COMPUTED_BYTES >> 20} MiB of values. Pass smaller ones.")
        return value


def arithmetic(operator: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    """Restrict an operator to numbers. Python's `*` and `%` would repeat or pad a string to any length."""

    def calculate(left: Any, right: Any) -> Any:
        if isinstance(left, (str, bytes, list)) or isinstance(right, (str, bytes, list)):
            raise TypeError("no such overload")
        return operator(left, right)

    return calculate
