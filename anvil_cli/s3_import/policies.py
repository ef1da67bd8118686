"""Selects the statements of another store's bucket policy that can be imported without widening access."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from typing import Any, Final

from anvil.s3.errors import CommandFailed
from dataplane.access.policy.minio import (
    POLICY_VERSION,
    RawStatement,
    as_list,
    effective_bucket_statement,
    version_denial,
)
from dataplane.errors import MalformedPolicy

_READ_ACTIONS: Final = ("s3:get", "s3:list")
_WRITE_ACTIONS: Final = ("s3:put", "s3:delete", "s3:abort", "s3:replicate")
_MC_ACTIONS: Final = frozenset((
    "s3:getbucketlocation", "s3:listbucket", "s3:listbucketmultipartuploads", "s3:getobject", "s3:putobject",
    "s3:deleteobject", "s3:abortmultipartupload", "s3:listmultipartuploadparts",
))  # fmt: skip
"""The actions that `mc anonymous set` grants and revokes."""
_EVERYONE: Final = ("*", {"AWS": "*"}, {"AWS": ["*"]})
_IDENTITY_KEY: Final = re.compile(r"aws:(principal|userid|username|source(account|arn|identity))", re.IGNORECASE)


@dataclass(slots=True)
class PolicyTranslation:
    head: dict[str, Any] = field(default_factory=dict)
    """The top-level fields of the policy, except for its statements."""
    statements: list[RawStatement] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    changed: list[str] = field(default_factory=list)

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
        self.statements += filter(None, map(version_denial, self.denies))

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
            for resource in as_list(each.get("Resource"))
            if "/" in resource
        ]


def parse_statements(text: str | None) -> PolicyTranslation:
    """Parse a policy without changing it."""
    if text is None or text.startswith("<"):  # A store without policies may list the bucket instead.
        return PolicyTranslation()
    try:
        head = dict(json.loads(text))
        statements = [dict(each) for each in as_list(head.pop("Statement", []))]
    except (ValueError, TypeError) as error:
        raise CommandFailed(f"the policy is not a valid document: {error}") from error
    return PolicyTranslation(head, statements)


def translate_minio_policy(text: str | None) -> PolicyTranslation:
    """Return a policy that has the effect of a MinIO bucket policy. Raises `CommandFailed` if a Deny has no equivalent.

    A policy from `mc anonymous set` stays as it is, because `mc anonymous set none` would not remove its translation.
    """
    statements = list(map(canonical_statement, parse_statements(text).statements))
    policy = PolicyTranslation({"Version": POLICY_VERSION})
    if statements and all(map(_is_mc_grant, statements)):
        policy.statements = statements
        policy.changed.append(_describe_mc_grants(statements))
        return policy
    for statement in statements:
        try:
            effective = effective_bucket_statement(statement)
        except MalformedPolicy as error:
            detail = f"{statement_name(statement)} cannot be translated: {error}"
            if statement.get("Effect") != "Allow":
                raise CommandFailed(
                    f"{detail} Or put an equivalent policy at the target and use --skip policy"
                ) from error
            policy.left_out.append(detail)
        else:
            policy.statements += effective.statements
            policy.changed += sorted(effective.differences)
    return policy


def canonical_statement(statement: RawStatement) -> RawStatement:
    """Sort the elements and values of a statement, which MinIO returns in a different order each time."""

    def ordered(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: ordered(value[name]) for name in sorted(value)}
        return sorted(as_list(value), key=str)

    return {
        name: value if name in ("Sid", "Effect") or (name, value) == ("Principal", "*") else ordered(value)
        for name, value in sorted(statement.items())
        if value
    }


def _describe_mc_grants(statements: list[RawStatement]) -> str:
    """Describe how the effect of an untranslated policy differs from that in MinIO."""
    actions = {action for statement in statements for action in _actions(statement)}
    details = {
        "s3:listbucket": "everyone may now listen for events on the listable keys and use any search index",
        "s3:getobject": "a missing key that cannot be listed returns 403",
        "s3:putobject": "anonymous uploads and copies with tags or a legal hold are refused",
    }
    general = "it now also applies to signed requests, combined with their own rights, and does not cover versions"
    return "; ".join([general, *(detail for action, detail in details.items() if action in actions)])


def _is_mc_grant(statement: RawStatement) -> bool:
    return (
        statement.get("Effect") == "Allow"
        and statement.get("Principal") in _EVERYONE
        and "Action" in statement
        and _MC_ACTIONS.issuperset(_actions(statement))
        and all(keys.keys() == {"s3:prefix"} for keys in statement.get("Condition", {}).values())
        and "${" not in json.dumps(statement)
    )


def translate_policy(text: str | None) -> PolicyTranslation:
    """Parse a policy and omit its grants to named identities, whose names may mean other principals at the target."""
    parsed = parse_statements(text)
    policy, statements = PolicyTranslation(parsed.head), parsed.statements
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


def _has_only_actions(statement: RawStatement, prefixes: tuple[str, ...]) -> bool:
    actions = _actions(statement)
    return bool(actions) and all(action.startswith(prefixes) for action in actions)


def _actions(statement: RawStatement) -> list[str]:
    return [str(action).lower() for action in as_list(statement.get("Action"))]
