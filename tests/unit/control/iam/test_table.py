"""The operations of IAM and STS against botocore's own model of both."""

from __future__ import annotations

import inspect
import re
import typing
from functools import cache

import pytest
from botocore.session import Session

from control.iam import (
    call,
    dispatcher,
    groups,
    identity_policies,
    keys,
    policies,
    providers,
    roles,
    session_tags,
    sts,
    users,
    web_identity,
)
from control.iam.table import OPERATIONS, IamOperation
from control.iam.unsupported_parameters import UNSUPPORTED

ROWS = [(service, name, row) for service, rows in OPERATIONS.items() for name, row in rows.items()]


@pytest.fixture(scope="module")
def models() -> dict[str, typing.Any]:
    session = Session()
    return {service: session.get_service_model(service) for service in OPERATIONS}


@pytest.mark.parametrize(("service", "name", "row"), ROWS, ids=[name for _, name, _ in ROWS])
def test_what_has_a_result_answers_with_one(
    models: dict[str, typing.Any], service: str, name: str, row: IamOperation
) -> None:
    """SDKs fail over a result that is missing, even one with nothing in it."""
    has_result = models[service].operation_model(name).output_shape is not None
    assert (typing.get_type_hints(row.handler)["return"] is not type(None)) == has_result


OF_EMPTY_LISTS = {"AllUsers", "AssignmentStatus", "ServiceName"}
"""Filters of lists that nothing is ever in: whatever they say, the answer is right."""
WEB_IDENTITY = ("sts", dispatcher.WEB_IDENTITY)


@pytest.mark.parametrize(("service", "name"), [*((service, name) for service, name, _ in ROWS), WEB_IDENTITY])
def test_no_parameter_is_ignored(models: dict[str, typing.Any], service: str, name: str) -> None:
    """What AWS knows is read, or refused by name."""
    shape = models[service].operation_model(name).input_shape
    assert set(shape.members if shape else ()) <= names_in_the_code() | UNSUPPORTED.keys() | OF_EMPTY_LISTS


@cache
def names_in_the_code() -> set[str]:
    modules = (
        dispatcher,
        call,
        groups,
        session_tags,
        keys,
        identity_policies,
        policies,
        providers,
        roles,
        sts,
        users,
        web_identity,
    )
    return set(re.findall(r'"([A-Z][A-Za-z]+)', "".join(map(inspect.getsource, modules))))
