"""Bucket policies for all inputs: a slow evaluator, written from IAM's documentation alone, must agree with ours."""

from __future__ import annotations

import json
from collections.abc import Callable
from ipaddress import ip_address, ip_network
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from dataplane.access.policy.conditions import Effect, parse_condition
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.parse import parse_policy
from dataplane.access.policy.patterns import PolicyPattern
from dataplane.contracts.principals import Principal
from dataplane.errors import MalformedPolicy

BUCKET = "b"
ARN = f"arn:aws:s3:::{BUCKET}"
CALLERS = [
    None,
    *(Principal(tenant, f"t{tenant}", 1, app, "AK") for tenant in (1, 2) for app in ("ann", "bob")),
]
"""Anonymous, and two apps each of the owner's tenant t1 and of another one."""

# The slow evaluator. It reads the JSON itself and shares no line with what it judges.


def glob(pattern: list[str], text: str) -> bool:
    """`pattern`: characters, where "*" and "?" are wildcards and "\\*", "\\?" the characters."""
    if not pattern:
        return not text
    head, rest = pattern[0], pattern[1:]
    if head == "*":
        return any(glob(rest, text[cut:]) for cut in range(len(text) + 1))
    return bool(text) and (head == "?" or head[-1] == text[0]) and glob(rest, text[1:])


def unfold(text: str, values: dict[str, list[str]], *, wild: bool) -> list[str] | None:
    """Characters for `glob`, with variables filled in; None where one has no value."""
    found: list[str] = []
    while text:
        if text.startswith("${"):
            name, _, text = text[2:].partition("}")
            value = name if name in ("*", "?", "$") else values.get(name, [None])[0]
            if value is None:
                return None
            found += [f"\\{character}" for character in value]
        else:
            found.append(text[0] if wild else f"\\{text[0]}")
            text = text[1:]
    return found


def fits(pattern: str, text: str, values: dict[str, list[str]], *, wild: bool = True) -> bool:
    unfolded = unfold(pattern, values, wild=wild)
    return unfolded is not None and glob(unfolded, text)


def listed(given: Any) -> list[Any]:
    return given if isinstance(given, list) else [given]


def caller_is_named(given: Any, caller: Principal | None, effect: str) -> bool:
    for name in ["*"] if given == "*" else listed(given["AWS"]):
        if name == "*":
            return True
        if caller is None:
            continue
        if name == f"arn:aws:iam::{caller.tenant_name}:user/{caller.app_name}":
            return True
        own_allow = effect == "Allow" and caller.tenant_name == "t1"
        if name in (caller.tenant_name, f"arn:aws:iam::{caller.tenant_name}:root") and not own_allow:
            return True
    return False


def value_meets(operator: str, wanted: Any, value: str, values: dict[str, list[str]]) -> bool:
    match operator:
        case "StringEquals":
            return fits(wanted, value, values, wild=False)
        case "StringLike":
            return fits(wanted, value, values)
        case "IpAddress":
            return ip_address(value) in ip_network(wanted)
        case "NumericLessThan":
            return float(value) < float(wanted)
        case "Bool":
            return value == str(wanted).lower()
    raise AssertionError(operator)


POSITIVE = {"StringNotEquals": "StringEquals", "StringNotLike": "StringLike", "NotIpAddress": "IpAddress"}


def condition_holds(operator: str, key: str, given: Any, values: dict[str, list[str]]) -> bool:
    quantifier, _, name = operator.rpartition(":")
    optional = name.endswith("IfExists")
    name = name.removesuffix("IfExists")
    found = values.get(key)
    if name == "Null":
        return any(str(wanted).lower() == str(found is None).lower() for wanted in listed(given))
    if found is None:
        return optional or quantifier == "ForAllValues" or (not quantifier and name in POSITIVE)
    outcomes = []
    for value in found:
        met = any(value_meets(POSITIVE.get(name, name), wanted, value, values) for wanted in listed(given))
        outcomes.append(met != (name in POSITIVE))
    every = quantifier == "ForAllValues" or (not quantifier and name in POSITIVE)
    return all(outcomes) if every else any(outcomes)


def statement_applies(
    statement: dict[str, Any], caller: Principal | None, action: str, resource: str, values: dict[str, list[str]]
) -> bool:
    if "Principal" in statement:
        if not caller_is_named(statement["Principal"], caller, statement["Effect"]):
            return False
    elif caller_is_named(statement["NotPrincipal"], caller, statement["Effect"]):
        return False
    if "Action" in statement:
        if not any(fits(pattern.lower(), action.lower(), values) for pattern in listed(statement["Action"])):
            return False
    elif any(fits(pattern.lower(), action.lower(), values) for pattern in listed(statement["NotAction"])):
        return False
    if "Resource" in statement:
        if not any(fits(pattern, resource, values) for pattern in listed(statement["Resource"])):
            return False
    elif any(fits(pattern, resource, values) for pattern in listed(statement["NotResource"])):
        return False
    return all(
        condition_holds(operator, key, given, values)
        for operator, keys in statement.get("Condition", {}).items()
        for key, given in keys.items()
    )


def slow_answer(policy: Any, *asked: Any) -> str | None:
    effects = [one["Effect"] for one in listed(policy["Statement"]) if statement_applies(one, *asked)]
    return "Deny" if "Deny" in effects else "Allow" if effects else None


# What is judged


def one_or_more(values: st.SearchStrategy[Any]) -> st.SearchStrategy[Any]:
    return values | st.lists(values, min_size=1, max_size=3)


apps = [f"arn:aws:iam::t{tenant}:user/{app}" for tenant in (1, 2) for app in ("ann", "bob")]
names = one_or_more(st.sampled_from(("*", "t1", "t2", "arn:aws:iam::t1:root", "arn:aws:iam::t2:root", *apps)))
principals = st.just("*") | st.builds(lambda given: {"AWS": given}, names)
actions = st.just("s3:*") | one_or_more(
    st.sampled_from(("s3:GetObject", "s3:getobject", "s3:PutObject", "s3:Get*", "s3:*Object", "*", "s3:P?tObject"))
)
resources = st.just(f"{ARN}/*") | one_or_more(
    st.builds(
        lambda pieces: f"{ARN}/{''.join(pieces)}",
        st.lists(st.sampled_from(("a", "b", "/", "*", "?", "${aws:username}", "${*}", "ann")), max_size=5),
    )
)
texts = one_or_more(st.sampled_from(("ann", "bob", "a*", "?nn", "${aws:username}", "${*}", "")))
networks = one_or_more(st.sampled_from(("10.0.0.0/8", "10.0.0.1/32", "192.0.2.0/24", "::/0")))
KEYS = {
    **dict.fromkeys(("StringEquals", "StringNotEquals", "StringLike", "StringNotLike"), ("aws:useragent", texts)),
    **dict.fromkeys(("IpAddress", "NotIpAddress"), ("aws:sourceip", networks)),
    "NumericLessThan": ("aws:epochtime", one_or_more(st.sampled_from((1, 5, "7")))),
    "Bool": ("aws:securetransport", one_or_more(st.sampled_from((True, "false")))),
}
truths = one_or_more(st.sampled_from(("true", False)))
null_conditions = st.tuples(st.just("Null"), st.sampled_from(("aws:useragent", "aws:sourceip", "aws:username")), truths)


@st.composite
def single_conditions(draw: st.DrawFn) -> tuple[str, str, Any]:
    """Operator, key and what is wanted of it."""
    name = draw(st.sampled_from(list(KEYS)))
    key, wanted = KEYS[name]
    quantifier = draw(st.sampled_from(("", "", "ForAllValues:", "ForAnyValue:")))
    return f"{quantifier}{name}{draw(st.sampled_from(('', 'IfExists')))}", key, draw(wanted)


conditions = st.just({}) | st.lists(single_conditions() | null_conditions, max_size=2).map(
    lambda listed: {operator: {key: wanted} for operator, key, wanted in listed}
)


@st.composite
def statements(draw: st.DrawFn) -> dict[str, Any]:
    effect = draw(st.sampled_from(("Allow", "Deny")))
    but = draw(st.tuples(*[st.sampled_from(("", "", "Not"))] * 3))
    return {
        "Effect": effect,
        ("Principal" if effect == "Allow" else f"{but[0]}Principal"): draw(principals),
        f"{but[1]}Action": draw(actions),
        f"{but[2]}Resource": draw(resources),
        "Condition": draw(conditions),
    }


request_values = st.fixed_dictionaries(
    {},
    optional={
        "aws:useragent": st.sampled_from((["ann"], ["a*"], ["bob"], [""], ["ann", "bob"])),
        "aws:sourceip": st.sampled_from((["10.0.0.1"], ["192.0.2.7"], ["::1"])),
        "aws:epochtime": st.sampled_from((["0"], ["5"], ["6"])),
        "aws:securetransport": st.sampled_from((["true"], ["false"])),
    },
)
questions = st.tuples(
    st.sampled_from(CALLERS),
    st.sampled_from(("s3:GetObject", "s3:PutObject", "s3:DeleteObject")),
    st.text(alphabet="abn/*", max_size=5),
    request_values,
)


def asking(values: dict[str, list[str]]) -> Callable[[str], tuple[str, ...] | None]:
    return lambda name: tuple(values[name]) if name in values else None


@settings(max_examples=500)
@given(condition=single_conditions() | null_conditions, values=request_values, effect=st.sampled_from(Effect))
def test_conditions_hold_as_iam_says(condition: tuple[str, str, Any], values: Any, effect: Effect) -> None:
    holds = parse_condition(*condition).holds(asking(values), effect)
    assert holds == condition_holds(*condition, values)


@settings(max_examples=300)
@given(written=st.lists(statements(), min_size=1, max_size=4), question=questions)
def test_the_slow_evaluator_agrees(written: list[dict[str, Any]], question: Any) -> None:
    caller, action, key, found = question
    values = dict(found) if caller is None else {**found, "aws:username": [caller.app_name]}
    document = {"Version": "2012-10-17", "Statement": written}
    try:
        policy = parse_policy(json.dumps(document), BUCKET)
    except MalformedPolicy as error:
        # `NotAction: "s3:*"` leaves nothing; no other of these statements is wrong.
        assert "does not apply" in str(error)
        assert any({"*", "s3:*"} & set(listed(one.get("NotAction", []))) for one in written)
        return
    own = caller is not None and caller.tenant_id == 1
    asked = PolicyRequest(caller, own, (action,), f"{BUCKET}/{key}", asking(values))
    answer = policy.evaluate(asked)
    assert (answer and answer.value) == slow_answer(document, caller, action, f"{ARN}/{key}", values)
    if answer is Effect.ALLOW:
        assert policy.evaluate_any(asked) is Effect.ALLOW


@given(written=st.lists(statements(), min_size=1, max_size=3), question=questions)
def test_a_deny_always_wins(written: list[dict[str, Any]], question: Any) -> None:
    caller, action, key, found = question
    deny = {"Effect": "Deny", "Principal": "*", "Action": action, "Resource": f"{ARN}/*"}
    for place in range(len(written) + 1):
        document = {"Version": "2012-10-17", "Statement": [*written[:place], deny, *written[place:]]}
        try:
            policy = parse_policy(json.dumps(document), BUCKET)
        except MalformedPolicy:
            return
        asked = PolicyRequest(caller, False, (action,), f"{BUCKET}/{key}", asking(found))
        assert policy.evaluate(asked) is Effect.DENY


@given(pattern=st.text(alphabet="ab*?", max_size=12), text=st.text(alphabet="ab", max_size=12))
def test_wildcards(pattern: str, text: str) -> None:
    compiled = PolicyPattern(pattern, wildcards=True, variables=False)
    assert compiled.matches(text, lambda _key: None) == glob(list(pattern), text)
    for end in range(len(text) + 1):
        if glob(list(pattern), text):
            assert compiled.overlaps_prefix(text[:end])


@given(
    text=st.text(max_size=200)
    | st.recursive(
        st.none() | st.booleans() | st.floats() | st.text(max_size=8),
        lambda inner: (
            st.lists(inner)
            | st.dictionaries(
                st.sampled_from(
                    ("Version", "Statement", "Effect", "Principal", "Action", "Resource", "Condition", "AWS")
                ),
                inner,
            )
        ),
    ).map(json.dumps)
)
def test_no_text_breaks_the_parser(text: str) -> None:
    for wrong in (text, "{" + text):
        try:
            parse_policy(wrong, BUCKET)
        except MalformedPolicy as error:
            assert str(error)
