"""IAM operations on the account as a whole."""

from __future__ import annotations

from control.iam.call import IamCall, IamResult
from control.iam.keys import MAX_KEYS
from control.services.iam import groups, identity_policies, managed_policies, roles, users


def get_account_summary(call: IamCall) -> IamResult:
    tenant = call.tenant
    summary = {
        "Users": call.users.count(),
        "UsersQuota": users.MAX_USERS,
        "Groups": tenant.iam_groups.count(),
        "GroupsQuota": groups.MAX_GROUPS,
        "Roles": tenant.iam_roles.count(),
        "RolesQuota": roles.MAX_ROLES,
        "Policies": tenant.iam_policies.count(),
        "PoliciesQuota": managed_policies.MAX_POLICIES,
        "Providers": tenant.open_id_providers.count(),
        "AccessKeysPerUserQuota": MAX_KEYS,
        "GroupsPerUserQuota": groups.MAX_GROUPS_PER_USER,
        "PolicySizeQuota": managed_policies.MAX_CHARACTERS,
        "VersionsPerPolicyQuota": managed_policies.MAX_VERSIONS,
        "AttachedPoliciesPerUserQuota": identity_policies.MAX_ATTACHED,
        "AttachedPoliciesPerGroupQuota": identity_policies.MAX_ATTACHED,
        "AttachedPoliciesPerRoleQuota": identity_policies.MAX_ATTACHED,
        "AssumeRolePolicySizeQuota": roles.MAX_TRUST_CHARACTERS,
    }
    return {"SummaryMap": tuple(summary.items())}


def list_account_aliases(_call: IamCall) -> IamResult:
    """Return an empty list of aliases, because a tenant has only one name."""
    return {"AccountAliases": [], "IsTruncated": False}
