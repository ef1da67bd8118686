"""Lists the policies that apply to an app or role, with readable labels for their sources."""

from __future__ import annotations

from typing import NamedTuple

from django.db.models import F, Q, QuerySet

from control.models import App, IamInlinePolicy, IamPolicy, IamPolicyVersion, IamRole
from control.services.iam.aws_policies import AWS_POLICIES


class PolicySource(NamedTuple):
    name: str
    text: str


def policies_of(owner: App | IamRole) -> list[PolicySource]:
    """Return all policies that apply to the owner, including those of its groups, using three queries."""
    if isinstance(owner, App):
        inline = IamInlinePolicy.objects.filter(Q(app=owner) | Q(group__apps=owner))
        attached = IamPolicy.objects.filter(Q(apps=owner) | Q(groups__apps=owner)).distinct()
    else:
        inline, attached = owner.inline_policies.all(), owner.policies.all()
    found = [
        PolicySource(f"inline policy {name}" + (f" of the group {group}" if group else ""), text)
        for name, group, text in inline.values_list("name", "group__name", "text")
    ]
    return found + _managed(attached)


def _managed(attached: QuerySet[IamPolicy]) -> list[PolicySource]:
    """Return the default version of each managed policy, or the built-in text for an AWS managed policy."""
    rows = IamPolicyVersion.objects.filter(number=F("policy__default_version"), policy__in=attached)
    own = [PolicySource(f"policy {name}", text) for name, text in rows.values_list("policy__name", "text")]
    names = attached.filter(tenant=None).values_list("name", flat=True)
    return own + [PolicySource(f"policy {name} of AWS", AWS_POLICIES[name]) for name in names]
