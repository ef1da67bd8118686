"""Evaluates caveats, which are conditions on relationships written in the Common Expression Language (CEL).

The `relations` extra installs the interpreter. Parameter types follow SpiceDB. Values stored with a relationship take
precedence over those supplied by the caller.
"""

from __future__ import annotations

import base64
import binascii
import ipaddress
import operator
import re
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, Final

import celpy
from celpy import celtypes, evaluation
from celpy.adapter import json_to_cel
from celpy.celparser import CELParseError
from celpy.evaluation import CELEvalError

from dataplane.errors import InvalidArgument, OverLimit
from dataplane.relations.caveat_interpreter import Allowance, BoundedEvaluator, arithmetic, matches, value_bytes
from dataplane.relations.caveat_limits import ELEMENT_BYTES, MAX_VALUE_BYTES
from dataplane.relations.evaluate import NO, YES, PermissionResult
from dataplane.relations.schema import Caveat
from dataplane.runtime.sized_cache import SizedCache

MAX_LOOPS: Final = 2
"""The maximum number of `all`, `exists`, `filter` and `map` loops per expression, since nesting multiplies their
cost.
"""
_DURATION = re.compile(r"[+-]?(?:\d+(?:\.\d+)?(?:ns|us|ms|s|m|h|d))+")
_LOOPS: Final = frozenset(("all", "exists", "exists_one", "filter", "map"))
_BUILT_IN: Final = frozenset((*evaluation.base_functions, "dyn", "has", "in_cidr", *_LOOPS))
"""The names of the built-in functions, macros and types."""
_trees: Final[SizedCache[Any]] = SizedCache(32 << 20)
"""The parsed expressions. One can take several megabytes."""


def check_caveat(caveat: Caveat) -> None:
    """Raise `InvalidArgument` if a parameter's type or the expression is malformed, or uses an undefined name."""
    for name, type_name in caveat.parameters.items():
        _converter(type_name, name)
    nodes = list(_parse(caveat.expression).iter_subtrees())
    methods = [node for node in nodes if node.data == "member_dot_arg"]
    loops = [node for node in methods if node.children[1] in _LOOPS]
    if len(loops) > MAX_LOOPS:
        raise InvalidArgument("caveat", caveat.name, f"more than {MAX_LOOPS} of all, exists, filter and map in it")
    functions = {str(node.children[1]) for node in methods}
    functions |= {str(node.children[0]) for node in nodes if node.data in ("ident_arg", "dot_ident_arg")}
    if unknown := functions - _BUILT_IN:
        raise InvalidArgument("caveat", caveat.name, f"it calls {min(unknown)!r}, which is not a supported function")
    variables = {str(node.children[0]) for node in nodes if node.data in ("ident", "dot_ident")}
    if unknown := variables - caveat.parameters.keys() - _BUILT_IN - {_loop_variable(loop) for loop in loops}:
        raise InvalidArgument("caveat", caveat.name, f"it uses {min(unknown)!r}, which is not one of its parameters")


def _loop_variable(loop: Any) -> str:
    """Return the first argument of a macro such as `items.all(item, item > 0)`."""
    names = (node for arguments in loop.children[2:] for node in arguments.children[0].find_data("ident"))
    return next((str(node.children[0]) for node in names), "")


def to_cel_values(caveat: Caveat, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the caveat's parameters among `given` as CEL values. Raises `InvalidArgument` for a wrong type."""
    types = caveat.parameters
    return {name: _converter(types[name], name)(value) for name, value in given.items() if name in types}


def evaluate_caveat(
    caveat: Caveat,
    written: Mapping[str, Any],
    context: Mapping[str, Any],
    check_time: Callable[[], None] = lambda: None,
) -> PermissionResult:
    """Evaluate a caveat with the stored values (`written`) and the caller's context (`context`).

    `check_time` is called for each operation, and may raise to stop the evaluation. Raises `InvalidArgument` if a value
    has the wrong type, and `OverLimit` if the caveat needs too much memory.
    """
    try:
        return _evaluate(caveat, {**context, **written}, check_time)
    except RecursionError:
        raise OverLimit(f"The caveat {caveat.name!r} or one of its values is nested too deeply.") from None


def _evaluate(caveat: Caveat, given: Mapping[str, Any], check_time: Callable[[], None]) -> PermissionResult:
    if value_bytes([given[name] for name in caveat.parameters if name in given], MAX_VALUE_BYTES) > MAX_VALUE_BYTES:
        raise OverLimit(
            f"The values for the caveat {caveat.name!r} exceed {MAX_VALUE_BYTES:,} bytes, of which each element of a "
            f"list or map takes {ELEMENT_BYTES}. Pass fewer."
        )
    values = to_cel_values(caveat, given)
    absent = caveat.parameters.keys() - values.keys()
    activation = evaluation.Activation(annotations=_environment().annotations, functions=_FUNCTIONS)
    try:
        result = BoundedEvaluator(_parse(caveat.expression), activation, Allowance(check_time)).evaluate(values)
    except CELEvalError as error:
        if absent:
            return PermissionResult(None, frozenset(absent))
        raise InvalidArgument("caveat context", caveat.name, f"its expression fails: {error.args[0]}"[:300]) from error
    if isinstance(result, Exception):
        return PermissionResult(None, frozenset(absent)) if absent else NO
    if not isinstance(result, (bool, celtypes.BoolType)):
        raise InvalidArgument("caveat", caveat.name, "its expression must be true or false, but has another type")
    return YES if result else NO


@cache
def _environment() -> celpy.Environment:
    return celpy.Environment()


def _parse(expression: str) -> Any:
    if (tree := _trees.get(expression)) is not None:
        return tree
    try:
        tree = _environment().compile(expression)
    except CELParseError as error:
        raise InvalidArgument(
            "caveat", expression[:100], f"it is no expression of CEL: {error.args[0]}"[:300]
        ) from error
    _trees.put(expression, tree)
    return tree


def _in_cidr(address: celtypes.Value, network: celtypes.Value) -> celtypes.BoolType:
    return celtypes.BoolType(ipaddress.ip_address(str(address)) in ipaddress.ip_network(str(network), strict=False))


def _duration(text: celtypes.Value) -> celtypes.DurationType:
    """Parse a duration, validating it first because the interpreter's parser hangs on some invalid input."""
    if not _DURATION.fullmatch(str(text)):
        raise ValueError(f"{str(text)[:80]!r} is no duration like 1h30m")
    return celtypes.DurationType(str(text))


def _mixed_numeric(compare: Callable[[Any, Any], bool], builtin: Callable[..., Any]) -> Callable[..., Any]:
    """Extend the interpreter's comparison `builtin` to mixed numeric types, because JSON has only one number type."""

    def compared(left: Any, right: Any) -> Any:
        if type(left) is not type(right) and isinstance(left, _NUMBERS) and isinstance(right, _NUMBERS):
            return celtypes.BoolType(compare(_number(left), _number(right)))
        return builtin(left, right)

    return compared


def _is_in(item: Any, container: Any) -> Any:
    if isinstance(item, _NUMBERS) and isinstance(container, (celtypes.ListType, celtypes.MapType)):
        numbers = (_number(each) for each in container if isinstance(each, _NUMBERS))
        return celtypes.BoolType(_number(item) in numbers)
    return evaluation.operator_in(item, container)


def _number(value: Any) -> int | float:
    return float(value) if isinstance(value, float) else int(value)


_NUMBERS: Final = (celtypes.IntType, celtypes.UintType, celtypes.DoubleType)
_FUNCTIONS: Final[dict[str, Any]] = {
    "in_cidr": _in_cidr,
    "duration": _duration,
    "matches": matches,
    "_*_": arithmetic(operator.mul),
    "_%_": arithmetic(operator.mod),
    "_==_": _mixed_numeric(operator.eq, evaluation.bool_eq),
    "_!=_": _mixed_numeric(operator.ne, evaluation.bool_ne),
    "_<_": _mixed_numeric(operator.lt, evaluation.bool_lt),
    "_<=_": _mixed_numeric(operator.le, evaluation.bool_le),
    "_>_": _mixed_numeric(operator.gt, evaluation.bool_gt),
    "_>=_": _mixed_numeric(operator.ge, evaluation.bool_ge),
    "_in_": _is_in,
}


def _converter(type_name: str, name: str) -> Callable[[Any], Any]:
    outer, _, inner = type_name.partition("<")
    if outer in ("list", "map") and inner:
        convert_item = _converter(inner.removesuffix(">"), name)
        if outer == "list":
            return lambda value: celtypes.ListType(
                [convert_item(each) for each in _expect(value, list, type_name, name)]
            )
        return lambda value: celtypes.MapType(
            {
                celtypes.StringType(key): convert_item(each)
                for key, each in _expect(value, dict, type_name, name).items()
            }
        )
    convert = _SIMPLE.get(type_name)
    if convert is None:
        raise InvalidArgument(
            "caveat parameter",
            f"{name} {type_name}",
            f"there are the types {', '.join(_SIMPLE)}, list<...> and map<...>",
        )

    def convert_one(value: Any) -> Any:
        try:
            return convert(value)
        except (ValueError, TypeError, OverflowError, binascii.Error) as error:
            raise InvalidArgument(
                "caveat context", f"{name}={str(value)[:80]}", f"it must be of type {type_name}"
            ) from error

    return convert_one


def _expect(value: Any, kind: type, type_name: str, name: str) -> Any:
    if not isinstance(value, kind):
        raise InvalidArgument("caveat context", f"{name}={str(value)[:80]}", f"it must be of type {type_name}")
    return value


def _integer(value: Any) -> celtypes.IntType:
    if isinstance(value, bool) or (isinstance(value, float) and not value.is_integer()):
        raise TypeError
    return celtypes.IntType(int(value))


def _boolean(value: Any) -> celtypes.BoolType:
    if not isinstance(value, bool):
        raise TypeError
    return celtypes.BoolType(value)


def _string(value: Any) -> celtypes.StringType:
    if not isinstance(value, str):
        raise TypeError
    return celtypes.StringType(value)


_SIMPLE: Final[Mapping[str, Callable[[Any], Any]]] = {
    "any": json_to_cel,
    "bool": _boolean,
    "string": _string,
    "int": _integer,
    "uint": _integer,
    "double": lambda value: celtypes.DoubleType(float(value)),
    "bytes": lambda value: celtypes.BytesType(base64.b64decode(value, validate=True)),
    "duration": lambda value: _duration(_string(value)),
    "timestamp": lambda value: celtypes.TimestampType(_string(value)),
    "ipaddress": lambda value: celtypes.StringType(str(ipaddress.ip_address(value))),
}
