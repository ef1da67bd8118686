"""Data types for explaining access decisions. `anvil_site` computes them, as it knows the S3 gateway's checks."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from control.models import App, IamRole
    from dataplane.access.decide import Decision


@dataclass(frozen=True, slots=True)
class AccessQuery:
    """A hypothetical request whose authorization is to be explained. `owner` is the app or role that sends it."""

    owner: App | IamRole
    action: str
    """The action as policies name it, such as `s3:GetObject`."""
    resource: str
    """A bucket, `bucket/key`, `*`, or an ARN."""
    source_ip: str = ""
    access_key: str = ""
    policy: str = ""
    """The text of an identity policy to evaluate as if it were attached, or an empty string."""

    @property
    def catalog_path(self) -> str:
        """The resource of an `s3tables` action from the bucket's name on, such as `lake/table/sales/orders`."""
        return _catalog_path(self.resource)

    @property
    def bucket(self) -> str:
        return bucket_of(self.action, self.resource)


def bucket_of(action: str, resource: str) -> str:
    """Return the bucket whose access rules also apply to a request, or an empty string if there is none."""
    from dataplane.access.policy.document import ARN_PREFIX  # noqa: PLC0415 - most commands explain nothing

    action = action.lower()
    if action.startswith("s3tables:"):
        return _catalog_path(resource).partition("/")[0]
    if not action.startswith("s3:") or action in ("s3:createbucket", "s3:listallmybuckets"):
        return ""
    return resource.removeprefix(ARN_PREFIX).partition("/")[0]


def _catalog_path(resource: str) -> str:
    return resource.partition(":bucket/")[2] if resource.startswith("arn:") else resource


class MatchedRule(NamedTuple):
    """A grant, a statement of a policy or a relationship that applies to the request."""

    source: str
    statement: str
    effect: str


@dataclass(frozen=True, slots=True)
class Explanation:
    decision: Decision
    voices: tuple[MatchedRule, ...]
    note: str = ""
    """An optional sentence with further information for the user."""

    @property
    def deciding(self) -> list[MatchedRule]:
        """The rules whose effect matches the decision. For a denial, an empty list means that nothing allows it."""
        return [rule for rule in self.voices if (rule.effect == "Allow") == self.decision.allowed]


Explainer = Callable[[AccessQuery], Explanation]
"""A function that explains an access decision.

It raises `MalformedPolicy` for an invalid policy, and `InvalidArgument` for an action that no request uses.
"""
