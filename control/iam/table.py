"""The table of supported IAM and STS operations, from which the reference page is generated. Others are rejected."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from control.iam import (
    account,
    credential_stubs,
    groups,
    identity_policies,
    keys,
    policies,
    providers,
    roles,
    sts,
    users,
)
from control.iam.call import IamCall, IamResult
from control.iam.resource_types import IamResourceType


@dataclass(frozen=True, slots=True)
class IamOperation:
    handler: Callable[[IamCall], IamResult | None]
    subject: IamResourceType
    free: bool = False
    """Whether to skip the policy check, because any authenticated caller is allowed or the handler authorizes
    itself.
    """


def _policy_operations(kind: str, subject: IamResourceType) -> dict[str, IamOperation]:
    """Return the policy operations for users, groups or roles, which are the same for all three."""
    return {
        f"Put{kind}Policy": IamOperation(identity_policies.put_policy, subject),
        f"Get{kind}Policy": IamOperation(identity_policies.get_policy, subject),
        f"Delete{kind}Policy": IamOperation(identity_policies.delete_policy, subject),
        f"List{kind}Policies": IamOperation(identity_policies.list_policies, subject),
        f"Attach{kind}Policy": IamOperation(identity_policies.attach_policy, subject),
        f"Detach{kind}Policy": IamOperation(identity_policies.detach_policy, subject),
        f"ListAttached{kind}Policies": IamOperation(identity_policies.list_attached_policies, subject),
    }


IAM: Final[Mapping[str, IamOperation]] = {
    "CreateUser": IamOperation(users.create_user, IamResourceType.USER),
    "GetUser": IamOperation(users.get_user, IamResourceType.USER),
    "ListUsers": IamOperation(users.list_users, IamResourceType.ACCOUNT),
    "UpdateUser": IamOperation(users.update_user, IamResourceType.USER),
    "DeleteUser": IamOperation(users.delete_user, IamResourceType.USER),
    "TagUser": IamOperation(users.tag_user, IamResourceType.USER),
    "UntagUser": IamOperation(users.untag_user, IamResourceType.USER),
    "ListUserTags": IamOperation(users.list_user_tags, IamResourceType.USER),
    "PutUserPermissionsBoundary": IamOperation(identity_policies.put_boundary, IamResourceType.USER),
    "DeleteUserPermissionsBoundary": IamOperation(identity_policies.delete_boundary, IamResourceType.USER),
    "CreateAccessKey": IamOperation(keys.create_access_key, IamResourceType.USER),
    "ListAccessKeys": IamOperation(keys.list_access_keys, IamResourceType.USER),
    "UpdateAccessKey": IamOperation(keys.update_access_key, IamResourceType.USER),
    "DeleteAccessKey": IamOperation(keys.delete_access_key, IamResourceType.USER),
    **_policy_operations("User", IamResourceType.USER),
    "ListSSHPublicKeys": IamOperation(credential_stubs.list_ssh_public_keys, IamResourceType.USER),
    "ListMFADevices": IamOperation(credential_stubs.list_mfa_devices, IamResourceType.USER),
    "ListVirtualMFADevices": IamOperation(credential_stubs.list_virtual_mfa_devices, IamResourceType.ACCOUNT),
    "ListSigningCertificates": IamOperation(credential_stubs.list_signing_certificates, IamResourceType.USER),
    "ListServiceSpecificCredentials": IamOperation(
        credential_stubs.list_service_specific_credentials, IamResourceType.USER
    ),
    "GetLoginProfile": IamOperation(credential_stubs.get_login_profile, IamResourceType.USER),
    "DeleteLoginProfile": IamOperation(credential_stubs.delete_login_profile, IamResourceType.USER),
    "CreateGroup": IamOperation(groups.create_group, IamResourceType.GROUP),
    "GetGroup": IamOperation(groups.get_group, IamResourceType.GROUP),
    "ListGroups": IamOperation(groups.list_groups, IamResourceType.ACCOUNT),
    "ListGroupsForUser": IamOperation(groups.list_groups_for_user, IamResourceType.USER),
    "UpdateGroup": IamOperation(groups.update_group, IamResourceType.GROUP),
    "DeleteGroup": IamOperation(groups.delete_group, IamResourceType.GROUP),
    "AddUserToGroup": IamOperation(groups.add_user_to_group, IamResourceType.GROUP),
    "RemoveUserFromGroup": IamOperation(groups.remove_user_from_group, IamResourceType.GROUP),
    **_policy_operations("Group", IamResourceType.GROUP),
    "CreateRole": IamOperation(roles.create_role, IamResourceType.ROLE),
    "GetRole": IamOperation(roles.get_role, IamResourceType.ROLE),
    "ListRoles": IamOperation(roles.list_roles, IamResourceType.ACCOUNT),
    "UpdateRole": IamOperation(roles.update_role, IamResourceType.ROLE),
    "UpdateRoleDescription": IamOperation(roles.update_role_description, IamResourceType.ROLE),
    "UpdateAssumeRolePolicy": IamOperation(roles.update_assume_role_policy, IamResourceType.ROLE),
    "DeleteRole": IamOperation(roles.delete_role, IamResourceType.ROLE),
    "TagRole": IamOperation(roles.tag_role, IamResourceType.ROLE),
    "UntagRole": IamOperation(roles.untag_role, IamResourceType.ROLE),
    "ListRoleTags": IamOperation(roles.list_role_tags, IamResourceType.ROLE),
    "ListInstanceProfilesForRole": IamOperation(roles.list_instance_profiles_for_role, IamResourceType.ROLE),
    "PutRolePermissionsBoundary": IamOperation(identity_policies.put_boundary, IamResourceType.ROLE),
    "DeleteRolePermissionsBoundary": IamOperation(identity_policies.delete_boundary, IamResourceType.ROLE),
    **_policy_operations("Role", IamResourceType.ROLE),
    "CreatePolicy": IamOperation(policies.create_policy, IamResourceType.POLICY),
    "GetPolicy": IamOperation(policies.get_policy, IamResourceType.POLICY),
    "ListPolicies": IamOperation(policies.list_policies, IamResourceType.ACCOUNT),
    "DeletePolicy": IamOperation(policies.delete_policy, IamResourceType.POLICY),
    "CreatePolicyVersion": IamOperation(policies.create_policy_version, IamResourceType.POLICY),
    "GetPolicyVersion": IamOperation(policies.get_policy_version, IamResourceType.POLICY),
    "ListPolicyVersions": IamOperation(policies.list_policy_versions, IamResourceType.POLICY),
    "DeletePolicyVersion": IamOperation(policies.delete_policy_version, IamResourceType.POLICY),
    "SetDefaultPolicyVersion": IamOperation(policies.set_default_policy_version, IamResourceType.POLICY),
    "ListEntitiesForPolicy": IamOperation(policies.list_entities_for_policy, IamResourceType.POLICY),
    "TagPolicy": IamOperation(policies.tag_policy, IamResourceType.POLICY),
    "UntagPolicy": IamOperation(policies.untag_policy, IamResourceType.POLICY),
    "ListPolicyTags": IamOperation(policies.list_policy_tags, IamResourceType.POLICY),
    "CreateOpenIDConnectProvider": IamOperation(providers.create_open_id_connect_provider, IamResourceType.PROVIDER),
    "GetOpenIDConnectProvider": IamOperation(providers.get_open_id_connect_provider, IamResourceType.PROVIDER),
    "ListOpenIDConnectProviders": IamOperation(providers.list_open_id_connect_providers, IamResourceType.ACCOUNT),
    "DeleteOpenIDConnectProvider": IamOperation(providers.delete_open_id_connect_provider, IamResourceType.PROVIDER),
    "AddClientIDToOpenIDConnectProvider": IamOperation(
        providers.add_client_id_to_open_id_connect_provider, IamResourceType.PROVIDER
    ),
    "RemoveClientIDFromOpenIDConnectProvider": IamOperation(
        providers.remove_client_id_from_open_id_connect_provider, IamResourceType.PROVIDER
    ),
    "UpdateOpenIDConnectProviderThumbprint": IamOperation(
        providers.update_open_id_connect_provider_thumbprint, IamResourceType.PROVIDER
    ),
    "TagOpenIDConnectProvider": IamOperation(providers.tag_open_id_connect_provider, IamResourceType.PROVIDER),
    "UntagOpenIDConnectProvider": IamOperation(providers.untag_open_id_connect_provider, IamResourceType.PROVIDER),
    "ListOpenIDConnectProviderTags": IamOperation(
        providers.list_open_id_connect_provider_tags, IamResourceType.PROVIDER
    ),
    "GetAccountSummary": IamOperation(account.get_account_summary, IamResourceType.ACCOUNT),
    "ListAccountAliases": IamOperation(account.list_account_aliases, IamResourceType.ACCOUNT),
}

STS: Final[Mapping[str, IamOperation]] = {
    "AssumeRole": IamOperation(sts.assume_role, IamResourceType.ROLE, free=True),
    "GetCallerIdentity": IamOperation(sts.get_caller_identity, IamResourceType.ACCOUNT, free=True),
    "GetFederationToken": IamOperation(sts.get_federation_token, IamResourceType.ACCOUNT),
    "GetSessionToken": IamOperation(sts.get_session_token, IamResourceType.ACCOUNT, free=True),
}
"""The signed STS operations. `dispatcher.py` handles the unsigned ones, for web and LDAP identities."""

OPERATIONS: Final[Mapping[str, Mapping[str, IamOperation]]] = {"iam": IAM, "sts": STS}
