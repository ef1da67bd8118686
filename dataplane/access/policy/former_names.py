"""Rewrites a policy so that it gives nothing to the next holder of a deleted tenant's, app's, role's or bucket's name.

Only values that favor a caller change: those of an Allow, and the exceptions of a Deny. Each gets a marker that no name
can contain, so the policy stays valid, also for earlier releases, and shows whom it used to name.

`aws:username` does not say whose app it means. If a Deny excepts a partner tenant's former app in this way, the value
stays for the owner's app of that name, and a further Deny covers the partner's.
"""

from __future__ import annotations

import copy
import enum
import json
import re
from collections.abc import Callable, Collection, Iterator
from typing import Any, Final, NamedTuple

from dataplane.access.policy.document import ARN_PREFIX
from dataplane.access.policy.parse import MAX_POLICY_BYTES, load_document
from dataplane.access.policy.principals import ROOT_APP
from dataplane.errors import MalformedPolicy

MARKER: Final = "(deleted)"
DELETED_PATH: Final = f"/{MARKER}/"
"""The start of a path that no user or role can have."""

_ARN: Final = re.compile(r"(arn:[^:]*:(?:iam|sts|\*):[^:]*:)([^:]*):(.*)", re.DOTALL)
_CALLER_KEYS: Final = ("aws:principalaccount", "aws:principalarn")
_ACCOUNT_KEYS: Final = ("aws:principalaccount", "aws:sourceaccount", "aws:resourceaccount", "s3:resourceaccount")


class NameKind(enum.StrEnum):
    """The kind of thing that had a name. The values are stored."""

    TENANT = "tenant"
    APP = "app"
    ROLE = "role"
    BUCKET = "bucket"


class HeldName(NamedTuple):
    kind: NameKind
    tenant: str
    name: str

    @classmethod
    def of_tenant(cls, name: str) -> HeldName:
        return cls(NameKind.TENANT, name, name)

    def __str__(self) -> str:
        is_global = self.kind in (NameKind.TENANT, NameKind.BUCKET)
        return f"{self.kind} {self.name if is_global else f'{self.tenant}/{self.name}'!r}"


class RewrittenPolicy(NamedTuple):
    text: str
    statements: list[tuple[dict[str, Any], dict[str, Any]]]
    """The changed statements, each before and after the change."""


class _Rule(NamedTuple):
    """A principal type or condition key, and the JSON object that holds its values."""

    holder: dict[str, Any]
    key: str
    is_principal: bool
    is_negated: bool
    ignores_case: bool = False

    @property
    def values(self) -> list[Any]:
        given = self.holder[self.key]
        return given if isinstance(given, list) else [given]

    def excepts_user(self, name: str) -> bool:
        fold = str.lower if self.ignores_case else str
        return self.is_negated and self.key.lower() == "aws:username" and fold(name) in map(fold, map(str, self.values))


class PolicyRewriter:
    """Removes the access that policies give to some former holders of names."""

    def __init__(self, former: frozenset[HeldName], accountless_tenant: str = "") -> None:
        self._former = former
        self._lowercase = {name._replace(name=name.name.lower()) for name in former}
        self._buckets = {name.name for name in former if name.kind is NameKind.BUCKET}
        self._accountless_tenant = accountless_tenant

    def rewrite(self, text: str, owner: str, grantees: Collection[str] = ()) -> RewrittenPolicy:
        """Rewrite a policy of the tenant `owner`. `grantees` are the tenants that an ACL admits beside the policy."""
        try:
            document = load_document(text)
        except MalformedPolicy:  # Such a policy denies everything.
            return RewrittenPolicy(text, [])
        given = document.get("Statement")
        statements = [each for each in (given if isinstance(given, list) else [given]) if isinstance(each, dict)]
        originals = copy.deepcopy(statements)
        allowed = (self._required_tenants(each) for each in statements if each.get("Effect") == "Allow")
        partners = set(grantees).union(*allowed) - {owner}
        needed = {_compact(denial): denial for each in statements for denial in self._partner_denials(each, partners)}
        added = [denial for denial in needed.values() if denial not in statements]
        for statement in statements:
            self._rewrite_statement(statement, {owner})
        if not added and statements == originals:
            return RewrittenPolicy(text, [])
        if added:
            document["Statement"] = [*statements, *added]
        if _is_too_long(document):
            for statement in statements if added else ():  # This also ends the exception of the owner's app.
                if statement.get("Effect") == "Deny":
                    self._rewrite_statement(statement, partners)
            document["Statement"] = [each for each in statements if _shorten(each)] or statements
        changed = [(old, new) for old, new in zip(originals, statements, strict=True) if old != new]
        return RewrittenPolicy(_compact(document), changed)

    def _partner_denials(self, statement: dict[str, Any], partners: set[str]) -> Iterator[dict[str, Any]]:
        """Yield a copy of a Deny for each former app of a partner that it excepts by name, limited to that name."""
        if statement.get("Effect") != "Deny" or self._required_tenants(statement):
            return
        for name in sorted(each for each in self._former if each.kind is NameKind.APP and each.tenant in partners):
            denial = copy.deepcopy({key: value for key, value in statement.items() if key != "Sid"})
            if exceptions := [rule for rule in _rules(denial) if rule.excepts_user(name.name)]:
                for rule in exceptions:
                    del rule.holder[rule.key]
                conditions = {operator: keys for operator, keys in denial["Condition"].items() if keys}
                caller = {"aws:PrincipalAccount": name.tenant, "aws:username": name.name}
                yield denial | {"Condition": conditions | {"StringEquals": conditions.get("StringEquals", {}) | caller}}

    def _rewrite_statement(self, statement: dict[str, Any], default_tenants: set[str]) -> None:
        rules, tenants = list(_rules(statement)), self._required_tenants(statement) or default_tenants
        checks_source = any(rule.key.lower() == "aws:sourceaccount" for rule in rules)
        for rule in rules:
            if (statement.get("Effect") == "Allow") == rule.is_negated:
                continue
            if checks_source and rule.key.lower() == "aws:sourcearn":
                continue  # Another tenant's bucket cannot match, and the owner may create its bucket again.
            convert = self._converter(rule, tenants)
            values = [convert(value) if isinstance(value, str) else value for value in rule.values]
            if values != rule.values:
                rule.holder[rule.key] = values if isinstance(rule.holder[rule.key], list) else values[0]
                if rule.key == "CanonicalUser":  # This type cannot hold an ARN.
                    _merge_into_aws(rule)

    def _required_tenants(self, statement: dict[str, Any]) -> set[str]:
        """Return the tenants to which a statement is limited, if any. `aws:username` refers to their apps."""
        rules = (rule for rule in _rules(statement) if rule.is_principal or rule.key.lower() in _CALLER_KEYS)
        values = (str(value) for rule in rules if not rule.is_negated for value in rule.values)
        tenants = (self._tenant(arn[2]) if (arn := _ARN.fullmatch(value)) else value for value in values)
        return {tenant for tenant in tenants if not {"*", "?", "$"} & set(tenant)}

    def _converter(self, rule: _Rule, tenants: set[str]) -> Callable[[str], str]:
        def is_former(name: HeldName) -> bool:
            if rule.ignores_case:
                return name._replace(name=name.name.lower()) in self._lowercase
            return name in self._former

        def convert(value: str) -> str:
            key = rule.key.lower()
            if rule.is_principal or key == "aws:principalarn":
                return self._rewrite_arn(value, is_former, is_principal=rule.is_principal)
            if key == "aws:username":
                is_gone = any(is_former(HeldName(NameKind.APP, tenant, value)) for tenant in tenants)
            elif key in _ACCOUNT_KEYS or key == "aws:userid":  # The IDs of root and federated users contain the tenant.
                is_gone = is_former(HeldName.of_tenant(value.partition(":")[0]))
            else:
                is_gone = key == "aws:sourcearn" and value.removeprefix(ARN_PREFIX) in self._buckets
            return value + MARKER if is_gone else value

        return convert

    def _rewrite_arn(self, value: str, is_former: Callable[[HeldName], bool], *, is_principal: bool) -> str:
        arn = _ARN.fullmatch(f"arn:aws:iam::{value}:{ROOT_APP}" if is_principal and ":" not in value else value)
        if arn is None or MARKER in value:
            return value
        start, account, resource = arn.groups()
        tenant, (kind, *path) = self._tenant(account), resource.split("/")
        if kind == "assumed-role":
            kind, path = "role", path[:1]
        name = HeldName(NameKind.ROLE if kind == "role" else NameKind.APP, tenant, path[-1] if path else kind)
        is_named = kind in ("user", "role") and bool(path) and is_former(name)
        if not is_named and not is_former(HeldName.of_tenant(tenant)):
            return value
        return f"{start}{account}:{'role' if kind == 'role' else 'user'}{DELETED_PATH}{name.name}"

    def _tenant(self, account: str) -> str:
        return account or self._accountless_tenant


def _rules(statement: dict[str, Any]) -> Iterator[_Rule]:
    for element in ("Principal", "NotPrincipal"):
        if isinstance(principals := statement.get(element), dict):
            for key in principals.keys() & {"AWS", "CanonicalUser"}:
                yield _Rule(principals, key, is_principal=True, is_negated=element == "NotPrincipal")
    if isinstance(conditions := statement.get("Condition"), dict):
        for operator, keys in conditions.items():
            for key in keys if isinstance(keys, dict) else ():
                yield _Rule(keys, key, False, "Not" in operator, "IgnoreCase" in operator)


def _merge_into_aws(rule: _Rule) -> None:
    others = rule._replace(key="AWS").values if "AWS" in rule.holder else []
    rule.holder["AWS"] = [*others, *rule.values]
    del rule.holder[rule.key]


def _shorten(statement: dict[str, Any]) -> bool:
    """Remove marked values that stand beside others, and return whether the statement can still have an effect."""
    for rule in _rules(statement):
        if remaining := [value for value in rule.values if MARKER not in str(value)]:
            if remaining != rule.values:
                rule.holder[rule.key] = remaining
        elif statement.get("Effect") == "Allow" and not rule.is_negated and len(rule.holder) == 1:
            return False
    return True


def _is_too_long(document: dict[str, Any]) -> bool:
    return len(_compact(document).encode()) > MAX_POLICY_BYTES


def _compact(document: dict[str, Any]) -> str:
    return json.dumps(document, ensure_ascii=False, separators=(",", ":"))
