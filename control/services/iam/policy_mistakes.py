"""Finds the parts of a policy that AWS accepts, but that cannot do what their author means.

The console and the REST API refuse them. The S3 and IAM APIs store them, as their originals do.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from typing import Any, Final

from dataplane.access.minio_admin import statements_of
from dataplane.access.policy.catalog import ACTIONS
from dataplane.access.policy.document import ARN_PREFIX
from dataplane.access.policy.minio import LIST_BY_OBJECT_ACCESS, MINIO_ONLY_ACTIONS, as_list
from dataplane.errors import InvalidArgument, MalformedPolicy

S3_ACTIONS: Final = (
    *ACTIONS, "s3:ListAllMyBuckets", "s3:ListenBucketNotification", "s3:ListenNotification", LIST_BY_OBJECT_ACCESS,
)  # fmt: skip
"""The S3 actions that an identity policy can allow or deny."""

_SPELLINGS: Final = {name.lower(): name for name in (*S3_ACTIONS, *MINIO_ONLY_ACTIONS)}
_OTHER_FEATURES: Final = re.compile(
    "accesspoint|accessgrant|account|dataaccess|describe|job|multiregion|pausereplication|storagelens"
)
"""Matches the actions for features of AWS that Anvil lacks. They are harmless in a policy that was copied."""
_GRANT_FAMILIES: Final = ("object:", "bucket:")
_MAX_MISTAKES: Final = 10


def find(text: str) -> list[str]:
    """Describe the mistakes in a bucket policy or an identity policy. A malformed one is left to its parser."""
    try:
        statements = [each for each in statements_of(text) if isinstance(each, dict)]
    except MalformedPolicy:
        return []
    return list(dict.fromkeys([*_unknown_actions(statements), *folders_without_wildcard(statements)]))


def refuse_new(text: str, stored: str = "") -> None:
    """Raise `InvalidArgument` for the mistakes that the `stored` policy does not have too."""
    known = set(find(stored))
    if new := [each for each in find(text) if each not in known]:
        raise InvalidArgument("document", "", " ".join(new[:_MAX_MISTAKES]))


def _unknown_actions(statements: Iterable[dict[str, Any]]) -> Iterator[str]:
    for action in (name for each in statements for name in _texts(each, "Action", "NotAction")):
        name = action.lower()
        if name.startswith(_GRANT_FAMILIES):
            yield f"{action[:100]} is an action of grants. Policies name actions such as s3:GetObject."
        elif name.startswith("s3:") and name not in _SPELLINGS and not _OTHER_FEATURES.search(name):
            if any(fnmatchcase(known, name) for known in _SPELLINGS):
                continue
            close = difflib.get_close_matches(name[:100], _SPELLINGS, 1, 0.8)
            advice = f"Did you mean {_SPELLINGS[close[0]]}?" if close else "Correct or remove it."
            yield f"There is no action {action[:100]}, so it matches no request. {advice}"


def folders_without_wildcard(statements: list[dict[str, Any]]) -> Iterator[str]:
    """Describe the resources that end in a slash, unless the policy also names something inside that folder."""
    for effect in ("Allow", "Deny"):
        of_effect = (each for each in statements if each.get("Effect") == effect)
        resources = [name for each in of_effect for name in _texts(each, "Resource", "NotResource")]
        for folder in (name for name in resources if name.startswith(ARN_PREFIX) and name.endswith("/")):
            if not any(other.startswith(folder) and other != folder for other in resources):
                yield f"The resource {folder} does not include the objects in that folder. Write {folder}* instead."


def _texts(statement: dict[str, Any], *elements: str) -> list[str]:
    return [each for name in elements for each in as_list(statement.get(name)) if isinstance(each, str)]
