"""The page of permissions: IAM's and STS's operations, the actions of grants, and the keys of conditions."""

from __future__ import annotations

from collections.abc import Iterator

from control.iam.dispatcher import LDAP_IDENTITY, WEB_IDENTITY
from control.iam.resource_types import IamResourceType
from control.iam.table import IAM, STS
from control.services.iam.aws_policies import AWS_POLICIES
from dataplane.access.actions import DESCRIPTIONS
from dataplane.access.policy.catalog import ABSENT_KEYS, EVALUATED_KEYS, TAG_SUFFIXED_KEYS
from dataplane.access.policy.catalog import ACTIONS as S3_ACTIONS
from docs.generator.markdown import code, page, table

_NOBODYS_RIGHT = "none: the role's trust policy decides"


def _condition_keys() -> Iterator[tuple[str, str]]:
    for key, actions in EVALUATED_KEYS.items():
        name = f"{key}/TAG" if key.lower() in TAG_SUFFIXED_KEYS else key
        where = "any action" if actions.issuperset(S3_ACTIONS) else ", ".join(map(code, sorted(actions)))
        yield code(name), where or "actions of IAM and STS"


def identity_page() -> str:
    iam = [(name, code(f"iam:{name}"), row.subject.value or "account") for name, row in sorted(IAM.items())]
    sts = [
        (name, "none" if row.free and row.subject is IamResourceType.ACCOUNT else code(f"sts:{name}"))
        for name, row in STS.items()
    ]
    sts.append((WEB_IDENTITY, _NOBODYS_RIGHT))
    sts.append((LDAP_IDENTITY, "none: the person's [LDAP groups](../security/sign-in.md) decide"))
    return page(
        "IAM and STS",
        f"Anvil serves {len(iam)} IAM operations and {len(sts)} STS operations on the S3 port. Other operations "
        "return 400 `InvalidAction`. In the tables, *right* is the permission that the caller needs, and *on* is the "
        "type of resource that it applies to. The [identity guide](../security/access.md) explains how to use "
        "them.",
        table(("IAM", "right", "on"), iam),
        table(("STS", "right"), sorted(sts)),
        "The following AWS managed policies are available: " + ", ".join(map(code, AWS_POLICIES)) + ".",
        "## Grants",
        "A [grant](../security/access.md) allows one of the actions below. The wildcards `bucket:*`, "
        "`object:*` and `relation:*` match all actions with that prefix, and `*` matches every action. [S3 "
        "operations](s3-compatibility.md) lists the action that each operation needs.",
        table(("action", "allows to"), [(code(action), meaning) for action, meaning in DESCRIPTIONS.items()]),
        "## Condition keys",
        "Policies can use the following condition keys. All operators except `BinaryEquals` are supported, as are "
        "the modifiers `...IfExists`, `ForAllValues:` and `ForAnyValue:`.",
        table(("key", "in requests with"), _condition_keys()),
        "The following keys refer to features that Anvil lacks. Policies may use them, but no request sets them: "
        + ", ".join(map(code, ABSENT_KEYS))
        + ". The same holds for the keys of other AWS services, such as `kms:ViaService`.",
        "A policy with [any other key](../security/access.md) is refused.",
    )
