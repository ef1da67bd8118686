"""Translates MinIO policies into documents that have the same effect under Anvil's rules, which are those of AWS.

The two use the same syntax, but check different actions for many requests and match resources differently. The rules
here were measured against a MinIO server, and `tests/interop/test_import_minio.py` compares the results with one.
Where no exact translation exists, the result allows less than the original, or the policy is refused.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Final, NamedTuple

from dataplane.access.policy.catalog import ACTIONS, EXISTING_TAG, ResourceType
from dataplane.access.policy.conditions import NULL, Effect, PolicyCondition, parse_condition
from dataplane.access.policy.document import ARN_PREFIX
from dataplane.access.policy.identity import parse_identity_policy
from dataplane.access.policy.parse import load_document
from dataplane.access.policy.patterns import PolicyPattern
from dataplane.errors import MalformedPolicy

RawStatement = dict[str, Any]

POLICY_VERSION: Final = "2012-10-17"
LIST_BY_OBJECT_ACCESS: Final = "s3:ListBucketsByObjectAccess"
"""A Deny that names this action marks a translated policy.

ListBuckets then hides the buckets of which the caller may use only objects or folders, and creating a bucket with
object lock needs additional actions.
"""


def _s3(names: str) -> frozenset[str]:
    return frozenset(f"s3:{name}" for name in names.split())


_OBJECT_ACTIONS: Final = frozenset(name for name, kind in ACTIONS.items() if kind is ResourceType.OBJECT)
_ALL_ACTIONS: Final = frozenset((*ACTIONS, "s3:ListAllMyBuckets"))
_OBJECT_ACLS: Final = _s3("GetObjectAcl GetObjectVersionAcl PutObjectAcl PutObjectVersionAcl")
MINIO_ONLY_ACTIONS: Final = _s3(
    "HeadBucket ForceDeleteBucket ListenNotification ListenBucketNotification DeleteBucketCors PutObjectFanOut "
    "ResetBucketReplicationState"
)
_AWS_ONLY_SETTING: Final = re.compile(
    "Acl|Accelerate|Analytics|Abac|Logging|Metadata|Ownership|PublicAccess|Payment|Website|Tiering|Inventory|Metrics"
)
_AWS_ONLY: Final = {
    **{
        name: "s3:GetBucketPolicy" if name.startswith("s3:Get") else "s3:PutBucketPolicy"
        for name in ACTIONS
        if _AWS_ONLY_SETTING.search(name)
    },
    **dict.fromkeys(_s3("TagResource UntagResource"), "s3:PutBucketTagging"),
    "s3:ListTagsForResource": "s3:GetBucketTagging",
}
"""For actions that MinIO lacks, the action that it checks for such a request or for the most similar one."""
_VERSIONED: Final = {
    name: name.replace("Version", "")
    for name in _s3(
        "GetObjectVersion DeleteObjectVersion GetObjectVersionTagging PutObjectVersionTagging "
        "DeleteObjectVersionTagging"
    )
}
"""For requests with a version ID, the action that MinIO checks."""
_ABBREVIATIONS: Final = ("s3:*", "s3:Get*", "s3:*Bucket*", "s3:*Configuration", "s3:*Tagging", "s3:*Annotation*")

_OPERATION: Final = "anvil:S3Operation"
_UPLOADS: Final = ("PutObject", "PostObject", "CopyObject", "CreateMultipartUpload")
_READS: Final = ("GetObject", "HeadObject")
_SET_BY_UPLOAD: Final = _s3("PutObjectTagging PutObjectLegalHold")
_READ_BY_COPY: Final = _s3("GetObjectTagging GetObjectVersionTagging")
_PRIVATE_ACLS: Final = ("private", "bucket-owner-full-control")
_LISTENING: Final = {
    "s3:ListBucket": ("s3:ListenBucketNotification", "ListenNotification"),
    "s3:ListAllMyBuckets": ("s3:ListenNotification", "ListenAllBuckets"),
}
"""For the actions that let a caller listen for events here, MinIO's action and the name of the operation."""

_EMPTY_IF_ABSENT: Final = ("aws:referer", "aws:useragent", "s3:versionid")
_DIFFERENT_VALUES: Final = ("aws:principaltype", "s3:x-amz-copy-source")
_SUPPLIED_ONLY_BY_MINIO: Final = {
    "s3:prefix": _s3("ListBucketMultipartUploads"),
    "s3:delimiter": _s3("ListBucketMultipartUploads"),
    "s3:versionid": _s3(
        "GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold BypassGovernanceRetention"
    ),
}
_VARIABLE: Final = re.compile(r"\$\{[^}]*\}")


@dataclass(slots=True)
class EffectivePolicy:
    statements: list[RawStatement] = field(default_factory=list)
    differences: set[str] = field(default_factory=set)
    """Descriptions of the cases in which the translation allows less than the original."""

    @property
    def text(self) -> str:
        document = {"Version": POLICY_VERSION, "Statement": self.statements}
        return json.dumps(document, ensure_ascii=False, separators=(",", ":"))


def translate_identity_policy(text: str) -> str:
    """Return the effective document for the policy of a user, group, service account or session.

    Actions of other services, including `admin:`, are kept in separate statements. Raises `MalformedPolicy` if the
    policy is invalid or cannot be expressed.
    """
    return effective_identity_policy(text).text


def effective_identity_policy(text: str) -> EffectivePolicy:
    """Translate like `translate_identity_policy`, and also describe the remaining differences."""
    policy, document = EffectivePolicy(), load_document(text.strip())
    if (version := document.get("Version")) not in (None, "", POLICY_VERSION):
        raise MalformedPolicy(f"The policy has the invalid Version {str(version)[:40]!r}. Use {POLICY_VERSION!r}.")
    for item in as_list(document.get("Statement")) or [None]:
        translator = _StatementTranslator(item, policy.differences, in_bucket_policy=False)
        policy.statements += [*translator.s3_statements(), *translator.other_statements()]
    policy.statements.append({"Effect": "Deny", "Action": [LIST_BY_OBJECT_ACCESS], "Resource": [f"{ARN_PREFIX}*"]})
    policy.statements = _merge(policy.statements)
    try:
        parse_identity_policy(policy.text)
    except MalformedPolicy as error:
        raise MalformedPolicy(f"{error} after translation from MinIO's rules. Split the policy into several.") from None
    return policy


def effective_bucket_statement(item: RawStatement) -> EffectivePolicy:
    """Translate one statement of a bucket policy, which MinIO applies only to anonymous callers.

    Raises `MalformedPolicy` if it cannot be expressed.
    """
    policy, principal = EffectivePolicy(), item.get("Principal")
    if "*" in as_list(principal.get("AWS") if isinstance(principal, dict) else principal):
        if uses_user_name(json.dumps(item)):
            raise MalformedPolicy("Anonymous callers have no aws:username or aws:userid. Remove it from the statement.")
        translator = _StatementTranslator(item, policy.differences, in_bucket_policy=True)
        for statement in _merge(translator.s3_statements()):
            statement.setdefault("Condition", {}).setdefault("StringEquals", {})["aws:PrincipalType"] = ["Anonymous"]
            policy.statements.append({"Principal": "*", **statement})
    return policy


def version_denial(item: RawStatement) -> RawStatement | None:
    """Return the statement that extends a Deny of reads or deletions to version IDs, or None if none is needed."""
    covered = _covered_actions(item)
    missing = [
        f"{action}Version"
        for action in ("s3:GetObject", "s3:DeleteObject")
        if action in covered and f"{action}Version" not in covered
    ]
    scope = {name: value for name, value in item.items() if name not in ("Sid", "NotAction")}
    return {**scope, "Action": missing} if missing else None


def uses_user_name(text: str) -> bool:
    return re.search("aws:user(name|id)", text, re.IGNORECASE) is not None


def as_list(value: Any) -> list[Any]:
    """Return the values of a policy element, which may be a list, a single value or absent."""
    return value if isinstance(value, list) else [] if value is None else [value]


class _Clause(NamedTuple):
    """One operator applied to one condition key."""

    operator: str
    key: str
    values: tuple[Any, ...]

    def parse(self) -> PolicyCondition:
        return parse_condition(self.operator, self.key, list(self.values))


class _StatementTranslator:
    def __init__(self, item: Any, differences: set[str], *, in_bucket_policy: bool) -> None:
        self._item = item = _normalize(item)
        self._differences = differences
        self._in_bucket_policy = in_bucket_policy
        self._denies = item["Effect"] == "Deny"
        self._names: list[str] = as_list(item.get("NotAction", item.get("Action")))
        self._covered = _covered_actions(item, version_implies_read=True)
        self._negated = "NotResource" in item
        self._resources = tuple(
            name.removeprefix(ARN_PREFIX)
            for name in as_list(item.get("NotResource", item.get("Resource")))
            if name == "*" or name.startswith(ARN_PREFIX)
        )
        if in_bucket_policy:
            self._buckets = tuple(name for name in self._resources if "/" not in name)
        else:
            self._buckets = tuple(
                dict.fromkeys(bucket for name in self._resources for bucket in _bucket_patterns(name))
            )
        self._objects = tuple(name for name in self._resources if re.search("[/*?]", name))
        clauses = _clauses(item.get("Condition", {}))
        self._can_apply = clauses is not None
        self._clauses = {clause: clause.parse() for clause in clauses or ()}

    def s3_statements(self) -> Iterator[RawStatement]:
        if not self._can_apply:
            return
        groups: dict[tuple[tuple[str, ...], tuple[_Clause, ...]], set[str]] = {}
        for action in sorted(ACTIONS if self._in_bucket_policy else _ALL_ACTIONS):
            for resources in self._resources_for(action):
                if (resources or self._negated) and (clauses := self._clauses_for(action)) is not None:
                    groups.setdefault((resources, clauses + self._operation_clauses(action)), set()).add(action)
        for (resources, clauses), actions in groups.items():
            yield self._statement(self._abbreviate(actions, resources), resources, clauses)
        if self._denies:
            self._describe_stricter_denial()
        elif self._objects or self._negated:
            yield from self._implied_statements()
        if "s3:GetObject" in self._covered and not self._negated:
            yield from self._missing_key_statements()

    def other_statements(self) -> Iterator[RawStatement]:
        """Yield the statements for actions outside S3. MinIO ignores the resources of `admin:` actions."""
        if not self._can_apply:
            return
        is_negated = "NotAction" in self._item
        names = [] if is_negated else [name for name in self._names if not name.lower().startswith(("s3:", "*"))]
        if is_negated != any(name == "*" or (is_negated and name == "admin:*") for name in self._names):
            if self._denies or (not is_negated and not self._negated and "*" in self._resources):
                names.append("admin:*")
            else:
                self._differences.add("NotAction, or the action * on some buckets, no longer allows admin: actions")
        common = {"Effect": self._item["Effect"], **_condition_element(self._clauses)}
        if admin := [name for name in names if name.lower().startswith("admin:")]:
            yield {**common, "Action": admin}
        if others := [name for name in names if name not in admin]:
            resources: dict[str, Any] = {
                name: as_list(self._item[name]) for name in ("Resource", "NotResource") if name in self._item
            }
            yield {**common, "Action": others, **resources}

    def _resources_for(self, action: str) -> Iterator[tuple[str, ...]]:
        """Yield the resources on which the statement applies to one of Anvil's actions."""
        covered = self._covered
        own = self._objects if action in _OBJECT_ACTIONS else self._buckets
        if action in _AWS_ONLY:
            if action in covered and (self._denies or action in self._names):
                yield own
            if _AWS_ONLY[action] in covered:
                contents = (name if name.endswith("*") and name in own else f"{name}/*" for name in self._buckets)
                yield tuple(contents) if action in _OBJECT_ACLS else own
        elif (
            _VERSIONED.get(action, action) in covered
            or (action == "s3:DeleteObjectVersion" and self._denies and action in covered)
            or (action == "s3:ListBucketVersions" and "s3:ListBucket" in covered)
            or (action in _LISTENING and _LISTENING[action][0] in covered)
        ):
            yield own

    def _clauses_for(self, action: str) -> tuple[_Clause, ...] | None:
        """Return the conditions that remain for an action, or None if they never hold for it."""
        remaining = []
        for clause, condition in self._clauses.items():
            name, _, tag = condition.key.partition("/")
            if condition.concerns(action):
                remaining.append(clause)
            elif name == EXISTING_TAG and action == "s3:PutObject":  # MinIO supplies the tags of the upload.
                remaining.append(clause._replace(key=f"s3:RequestObjectTag/{tag}"))
            elif action in _SUPPLIED_ONLY_BY_MINIO.get(name, ()):
                result = "always denies" if self._denies else "never allows"
                self._differences.add(f"a statement with a condition on {clause.key} {result} {action}")
                if not self._denies:
                    return None
            elif not _holds(condition, None):
                return None
        return tuple(remaining)

    def _operation_clauses(self, action: str) -> tuple[_Clause, ...]:
        """Exclude the operations for which Anvil checks the action and MinIO does not."""
        covered = self._covered
        if action in _LISTENING:
            listen, operation = _LISTENING[action]
            if action not in covered:
                return (_Clause("StringEquals", _OPERATION, (operation,)),)
            if listen not in covered:
                return (_Clause("StringNotEquals", _OPERATION, (operation, *(_READS if self._denies else ()))),)
        if self._denies and "s3:PutObject" not in covered:
            if action in _SET_BY_UPLOAD:
                return (_Clause("StringNotEquals", _OPERATION, _UPLOADS),)
            if action == "s3:PutObjectAcl" and action not in self._names:
                return (_Clause("StringNotEquals", "s3:x-amz-acl", _PRIVATE_ACLS),)
        if self._denies and "s3:GetObject" not in covered and action in _READ_BY_COPY:
            return (_Clause("StringNotEquals", _OPERATION, ("CopyObject",)),)
        return ()

    def _implied_statements(self) -> Iterator[RawStatement]:
        """Allow the additional actions that Anvil checks during uploads and copies.

        These also need their main action, which carries the conditions on the request's content.
        """
        general = [clause for clause, condition in self._clauses.items() if not condition.key.startswith("s3:")]
        if "s3:PutObject" in self._covered:
            uploading = [*general, _Clause("StringEquals", _OPERATION, _UPLOADS)]
            if self._clauses or not _SET_BY_UPLOAD.issubset(self._covered):
                yield self._statement(sorted(_SET_BY_UPLOAD), self._objects, uploading)
            private = _Clause("StringEquals", "s3:x-amz-acl", _PRIVATE_ACLS)
            yield self._statement(["s3:PutObjectAcl"], self._objects, [*uploading, private])
        if "s3:GetObject" in self._covered and "s3:GetObjectTagging" not in self._covered:
            copying = _Clause("StringEquals", _OPERATION, ("CopyObject",))
            yield self._statement(sorted(_READ_BY_COPY), self._objects, [*general, copying])

    def _missing_key_statements(self) -> Iterator[RawStatement]:
        """Let a reader get 404 for a missing key, for which Anvil requires the permission to list that key."""
        if any(condition.key.startswith("s3:") for condition in self._clauses.values()):
            return
        for name in self._objects:
            bucket, slash, key = name.partition("/")
            is_listable = "s3:ListBucket" in self._covered and bucket in self._buckets
            if not is_listable and (key if slash else bucket.endswith("*")):
                reading = _Clause("StringEquals", _OPERATION, _READS), _Clause("StringLike", "s3:prefix", (key or "*",))
                yield self._statement(["s3:ListBucket"], (bucket,), [*self._clauses, *reading])

    def _describe_stricter_denial(self) -> None:
        covered = self._covered
        if self._buckets and ("s3:ListBucket" in covered) != ("s3:ListBucketVersions" in covered):
            self._differences.add("denying either s3:ListBucket or s3:ListBucketVersions now denies listing versions")
        if "*" in self._buckets and "s3:ListAllMyBuckets" in covered and "s3:ListBucket" not in covered:
            self._differences.add("denying s3:ListAllMyBuckets now refuses ListBuckets instead of filtering it")

    def _abbreviate(self, actions: set[str], resources: tuple[str, ...]) -> list[str]:
        """Save space by replacing actions with patterns that match nothing else on these resources."""
        harmless = actions | MINIO_ONLY_ACTIONS
        if not self._negated and all("/" in name for name in resources):
            harmless |= _ALL_ACTIONS - _OBJECT_ACTIONS
        elif not self._negated and not any(re.search("[/*?]", name) for name in resources):
            harmless |= {*_OBJECT_ACTIONS, "s3:ListAllMyBuckets"}
        patterns, rest = [], set(actions)
        for pattern in _ABBREVIATIONS:
            if _matching(pattern) <= harmless and len(_matching(pattern) & rest) > 1:
                patterns.append(pattern)
                rest -= _matching(pattern)
        return patterns + sorted(rest)

    def _statement(self, actions: list[str], resources: tuple[str, ...], clauses: Iterable[_Clause]) -> RawStatement:
        element = "NotResource" if self._negated and resources else "Resource"
        arns = [ARN_PREFIX + name for name in resources or ("*",)]
        return {"Effect": self._item["Effect"], "Action": actions, element: arns, **_condition_element(clauses)}


def _normalize(item: Any) -> RawStatement:
    """Validate a statement, and remove the elements that MinIO ignores."""
    if not isinstance(item, dict):
        raise MalformedPolicy("Syntax errors in policy. Statement must be a list of one or more JSON objects.")
    kept = {name: value for name, value in item.items() if name not in ("Sid", "Principal") and value not in (None, [])}
    text = json.dumps(kept, ensure_ascii=False).replace("${aws:userid}", "${aws:username}")
    for variable in _VARIABLE.findall(text):
        if variable != "${aws:username}":
            raise MalformedPolicy(
                f"The policy variable {variable[:100]} cannot be translated. Use ${{aws:username}} or a fixed value."
            )
    statement: RawStatement = json.loads(text)
    parse_identity_policy(EffectivePolicy([statement]).text)
    for name in as_list(statement.get("NotAction", statement.get("Action"))):
        if name.lower().startswith("s3:") and not _matching(name):
            raise MalformedPolicy(f"The action {name[:100]!r} is not known. Check its spelling.")
    if _covered_actions(statement):
        for name in as_list(statement.get("NotResource", statement.get("Resource"))):
            if name != "*" and not name.startswith(ARN_PREFIX):
                raise MalformedPolicy(f"The resource {name[:100]!r} of an S3 action must begin with {ARN_PREFIX}")
    return statement


@lru_cache(maxsize=1024)
def _matching(name: str) -> frozenset[str]:
    """Return the S3 actions of either server that an action pattern matches."""
    pattern = PolicyPattern(name.lower(), wildcards=True, variables=False)
    return frozenset(action for action in _ALL_ACTIONS | MINIO_ONLY_ACTIONS if pattern.could_match(action.lower()))


def _covered_actions(item: RawStatement, *, version_implies_read: bool = False) -> frozenset[str]:
    names = [str(name) for name in as_list(item.get("NotAction", item.get("Action")))]
    if version_implies_read and "s3:getobjectversion" in map(str.lower, names):
        names.append("s3:GetObject")
    listed = frozenset(action for name in names for action in _matching(name))
    return _matching("*") - listed if "NotAction" in item else listed


def _bucket_patterns(resource: str) -> Iterator[str]:
    """Yield patterns for the buckets that a resource covers. MinIO matches wildcards against `bucket/`."""
    if "/" not in resource and (resource.endswith("*") or not re.search("[*?]", resource)):
        yield resource
    stem = resource.rstrip("*")
    if len(stem) > 1 and stem.endswith(("/", "?")) and "/" not in stem[:-1]:
        yield stem[:-1]


def _clauses(element: dict[str, dict[str, Any]]) -> list[_Clause] | None:
    """Translate a Condition element. Return None if it never holds in MinIO."""
    clauses = []
    for operator, keys in element.items():
        for key, values in keys.items():
            if key.lower() in _DIFFERENT_VALUES:
                raise MalformedPolicy(f"The condition key {key} has other values than in MinIO. Remove the condition.")
            clause = _Clause(operator, "aws:username" if key.lower() == "aws:userid" else key, tuple(as_list(values)))
            condition = clause.parse()
            holds_if_empty = _holds(condition, ("",))
            if condition.key not in _EMPTY_IF_ABSENT or holds_if_empty == _holds(condition, None):
                clauses.append(clause)
            elif operator == NULL:
                if not holds_if_empty:
                    return None
            elif holds_if_empty:
                clauses.append(clause._replace(operator=f"{operator}IfExists"))
            else:
                clauses += [clause, _Clause(NULL, key, ("false",))]
    return clauses


def _holds(condition: PolicyCondition, values: tuple[str, ...] | None) -> bool:
    return condition.holds(lambda key: values if key == condition.key else None, Effect.ALLOW)


def _condition_element(clauses: Iterable[_Clause]) -> RawStatement:
    element: dict[str, dict[str, list[Any]]] = {}
    for operator, key, values in clauses:
        if element.setdefault(operator, {}).setdefault(key, list(values)) != list(values):
            raise MalformedPolicy(f"Two {operator} conditions of one statement translate to {key}. Remove one of them.")
    return {"Condition": element} if element else {}


def _merge(statements: Iterable[RawStatement]) -> list[RawStatement]:
    """Combine the statements that differ only in their Resource."""
    merged: dict[str, RawStatement] = {}
    for statement in statements:
        first = merged.setdefault(json.dumps({**statement, "Resource": "Resource" in statement}), statement)
        if "Resource" in statement:
            first["Resource"] = list(dict.fromkeys(first["Resource"] + statement["Resource"]))
    return list(merged.values())
