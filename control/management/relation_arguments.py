"""Shared arguments and result formatting for the relationship commands."""

from __future__ import annotations

import json
from argparse import ArgumentParser, ArgumentTypeError
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from control.models import Tenant
    from dataplane.relations.api_types import CheckRequest
    from dataplane.relations.evaluate import PermissionResult

RELATIONSHIP_SYNTAX = "TYPE:ID#RELATION@TYPE:ID, e.g. document:plan#reader@group:ops#member"


def add_tenant(parser: ArgumentParser) -> None:
    parser.add_argument("--tenant-name", help="optional if there is only one tenant")


def tenant_of(options: Mapping[str, Any]) -> Tenant:
    from control.services.lookup import get_tenant_or_only

    return get_tenant_or_only(options["tenant_name"])


def add_context(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--context", type=_context, default={}, metavar="JSON", help="values for the caveats' parameters"
    )


def parse_check(text: str, context: Mapping[str, Any]) -> CheckRequest:
    """Parse a permission check written in relationship syntax. Raises `InvalidArgument` if it is malformed."""
    from dataplane.relations.api_types import CheckRequest
    from dataplane.relations.relationship import parse_relationship

    relationship = parse_relationship(text)
    return CheckRequest(relationship.resource, relationship.relation, relationship.subject, context)


def result_row(answer: PermissionResult) -> dict[str, Any]:
    word = {True: "yes", False: "no", None: "depends"}[answer.holds]
    return {"allowed": word, "missing_context": sorted(answer.missing)}


def _context(text: str) -> dict[str, Any]:
    try:
        context = json.loads(text)
    except ValueError as error:
        raise ArgumentTypeError(f"{text!r} is not JSON: {error}") from None
    if not isinstance(context, dict):
        raise ArgumentTypeError(f"{text!r} is no JSON object")
    return context
