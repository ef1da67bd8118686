"""Selects the statements of another store's bucket policy that can be imported without widening access."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any, Final

from anvil.s3.errors import CommandFailed

RawStatement = dict[str, Any]

_READ_ACTIONS: Final = ("s3:get", "s3:list")
_WRITE_ACTIONS: Final = ("s3:put", "s3:delete", "s3:abort", "s3:replicate")
_EVERYONE: Final = ("*", {"AWS": "*"}, {"AWS": ["*"]})
_IDENTITY_KEY: Final = re.compile(r"aws:(principal|userid|username|source(account|arn|identity))", re.IGNORECASE)


@dataclass(slots=True)
class PolicyTranslation:
    head: dict[str, Any] = field(default_factory=dict)
    """The top-level fields of the policy, except for its statements."""
    statements: list[RawStatement] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)

    @property
    def allows(self) -> list[RawStatement]:
        return [each for each in self.statements if each.get("Effect") == "Allow"]

    @property
    def denies(self) -> list[RawStatement]:
        return [each for each in self.statements if each.get("Effect") != "Allow"]

    @property
    def denies_writes(self) -> bool:
        """Whether a Deny statement concerns only writes."""
        return any(_has_only_actions(each, _WRITE_ACTIONS) for each in self.denies)

    def deny_versions(self) -> None:
        """Extend each Deny of reads or deletions to requests with a version ID, as MinIO does implicitly."""
        for statement in self.denies:
            missing = [
                f"{action}Version"
                for action in ("s3:GetObject", "s3:DeleteObject")
                if _covers(statement, action) and not _covers(statement, f"{action}Version")
            ]
            if missing:
                scope = {name: value for name, value in statement.items() if name not in ("Sid", "NotAction")}
                self.statements.append({**scope, "Action": missing})

    def without_writes(self) -> list[RawStatement]:
        """Return the statements that allow no write, and deny every read that the policy denies."""
        denies = [each for each in self.denies if not _has_only_actions(each, _WRITE_ACTIONS)]
        return denies + [each for each in self.allows if _has_only_actions(each, _READ_ACTIONS)]

    def text(self, statements: list[RawStatement]) -> str | None:
        document = {**self.head, "Statement": statements}
        return json.dumps(document, ensure_ascii=False, separators=(",", ":")) if statements else None

    def public_prefixes(self) -> list[str]:
        """Return the key prefixes of the resources that everyone may read without a condition."""
        return [
            re.split(r"[*?$]", resource.partition("/")[2])[0]
            for each in self.allows
            if "Condition" not in each and {"*", "s3:*", "s3:get*", "s3:getobject"} & set(_actions(each))
            for resource in _values(each.get("Resource"))
            if "/" in resource
        ]


def translate_policy(text: str | None) -> PolicyTranslation:
    """Parse a policy and omit its grants to named identities, whose names may mean other principals at the target."""
    if text is None or text.startswith("<"):  # A store without policies may list the bucket instead.
        return PolicyTranslation()
    try:
        head = dict(json.loads(text))
        statements = [dict(each) for each in _values(head.pop("Statement", []))]
    except (ValueError, TypeError) as error:
        raise CommandFailed(f"the policy is not a valid document: {error}") from error
    policy = PolicyTranslation(head)
    has_exemptions = any(each.get("Effect") != "Allow" and _depends_on_identity(each) for each in statements)
    for statement in statements:
        name = statement_name(statement)
        if statement.get("Effect") != "Allow":
            policy.statements.append(statement)
        elif statement.get("Principal") not in _EVERYONE or _depends_on_identity(statement):
            policy.left_out.append(f"{name} allows identities of the source; grant access again")
        elif has_exemptions:
            policy.left_out.append(
                f"{name} is limited by a Deny that names identities of the source; grant access again"
            )
        else:
            policy.statements.append(statement)
    return policy


def statement_name(statement: RawStatement) -> str:
    return f"the statement {json.dumps(statement.get('Sid') or statement, ensure_ascii=False)}"


def _depends_on_identity(statement: RawStatement) -> bool:
    """Return whether a statement has a NotPrincipal, or a condition key or variable that identifies the caller."""
    return "NotPrincipal" in statement or _IDENTITY_KEY.search(json.dumps(statement)) is not None


def _covers(statement: RawStatement, action: str) -> bool:
    patterns = _values(statement.get("NotAction", statement.get("Action")))
    is_listed = any(fnmatchcase(action.lower(), str(pattern).lower()) for pattern in patterns)
    return not is_listed if "NotAction" in statement else is_listed


def _has_only_actions(statement: RawStatement, prefixes: tuple[str, ...]) -> bool:
    actions = _actions(statement)
    return bool(actions) and all(action.startswith(prefixes) for action in actions)


def _actions(statement: RawStatement) -> list[str]:
    return [str(action).lower() for action in _values(statement.get("Action"))]


def _values(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [] if value is None else [value]
