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
from control.iam.call import Call, Result
from control.iam.resource_types import Subject


@dataclass(frozen=True, slots=True)
class Operation:
    handler: Callable[[Call], Result | None]
    subject: Subject
    free: bool = False
    """Whether to skip the policy check, because any authenticated caller is allowed or the handler authorizes
    itself.
    """


def _of_owner(kind: str, subject: Subject) -> dict[str, Operation]:
    """Return the policy operations for users, groups or roles, which are the same for all three."""
    return {
        f"Put{kind}Policy": Operation(identity_policies.put_policy, subject),
        f"Get{kind}Policy": Operation(identity_policies.get_policy, subject),
        f"Delete{kind}Policy": Operation(identity_policies.delete_policy, subject),
        f"List{kind}Policies": Operation(identity_policies.list_policies, subject),
        f"Attach{kind}Policy": Operation(identity_policies.attach_policy, subject),
        f"Detach{kind}Policy": Operation(identity_policies.detach_policy, subject),
        f"ListAttached{kind}Policies": Operation(identity_policies.list_attached_policies, subject),
    }


IAM: Final[Mapping[str, Operation]] = {
    "CreateUser": Operation(users.create_user, Subject.USER),
    "GetUser": Operation(users.get_user, Subject.USER),
    "ListUsers": Operation(users.list_users, Subject.ACCOUNT),
    "UpdateUser": Operation(users.update_user, Subject.USER),
    "DeleteUser": Operation(users.delete_user, Subject.USER),
    "TagUser": Operation(users.tag_user, Subject.USER),
    "UntagUser": Operation(users.untag_user, Subject.USER),
    "ListUserTags": Operation(users.list_user_tags, Subject.USER),
    "PutUserPermissionsBoundary": Operation(identity_policies.put_boundary, Subject.USER),
    "DeleteUserPermissionsBoundary": Operation(identity_policies.delete_boundary, Subject.USER),
    "CreateAccessKey": Operation(keys.create_access_key, Subject.USER),
    "ListAccessKeys": Operation(keys.list_access_keys, Subject.USER),
    "UpdateAccessKey": Operation(keys.update_access_key, Subject.USER),
    "DeleteAccessKey": Operation(keys.delete_access_key, Subject.USER),
    **_of_owner("User", Subject.USER),
    "ListSSHPublicKeys": Operation(credential_stubs.list_ssh_public_keys, Subject.USER),
    "ListMFADevices": Operation(credential_stubs.list_mfa_devices, Subject.USER),
    "ListVirtualMFADevices": Operation(credential_stubs.list_virtual_mfa_devices, Subject.ACCOUNT),
    "ListSigningCertificates": Operation(credential_stubs.list_signing_certificates, Subject.USER),
    "ListServiceSpecificCredentials": Operation(credential_stubs.list_service_specific_credentials, Subject.USER),
    "GetLoginProfile": Operation(credential_stubs.get_login_profile, Subject.USER),
    "DeleteLoginProfile": Operation(credential_stubs.delete_login_profile, Subject.USER),
    "CreateGroup": Operation(groups.create_group, Subject.GROUP),
    "GetGroup": Operation(groups.get_group, Subject.GROUP),
    "ListGroups": Operation(groups.list_groups, Subject.ACCOUNT),
    "ListGroupsForUser": Operation(groups.list_groups_for_user, Subject.USER),
    "UpdateGroup": Operation(groups.update_group, Subject.GROUP),
    "DeleteGroup": Operation(groups.delete_group, Subject.GROUP),
    "AddUserToGroup": Operation(groups.add_user_to_group, Subject.GROUP),
    "RemoveUserFromGroup": Operation(groups.remove_user_from_group, Subject.GROUP),
    **_of_owner("Group", Subject.GROUP),
    "CreateRole": Operation(roles.create_role, Subject.ROLE),
    "GetRole": Operation(roles.get_role, Subject.ROLE),
    "ListRoles": Operation(roles.list_roles, Subject.ACCOUNT),
    "UpdateRole": Operation(roles.update_role, Subject.ROLE),
    "UpdateRoleDescription": Operation(roles.update_role_description, Subject.ROLE),
    "UpdateAssumeRolePolicy": Operation(roles.update_assume_role_policy, Subject.ROLE),
    "DeleteRole": Operation(roles.delete_role, Subject.ROLE),
    "TagRole": Operation(roles.tag_role, Subject.ROLE),
    "UntagRole": Operation(roles.untag_role, Subject.ROLE),
    "ListRoleTags": Operation(roles.list_role_tags, Subject.ROLE),
    "ListInstanceProfilesForRole": Operation(roles.list_instance_profiles_for_role, Subject.ROLE),
    "PutRolePermissionsBoundary": Operation(identity_policies.put_boundary, Subject.ROLE),
    "DeleteRolePermissionsBoundary": Operation(identity_policies.delete_boundary, Subject.ROLE),
    **_of_owner("Role", Subject.ROLE),
    "CreatePolicy": Operation(policies.create_policy, Subject.POLICY),
    "GetPolicy": Operation(policies.get_policy, Subject.POLICY),
    "ListPolicies": Operation(policies.list_policies, Subject.ACCOUNT),
    "DeletePolicy": Operation(policies.delete_policy, Subject.POLICY),
    "CreatePolicyVersion": Operation(policies.create_policy_version, Subject.POLICY),
    "GetPolicyVersion": Operation(policies.get_policy_version, Subject.POLICY),
    "ListPolicyVersions": Operation(policies.list_policy_versions, Subject.POLICY),
    "DeletePolicyVersion": Operation(policies.delete_policy_version, Subject.POLICY),
    "SetDefaultPolicyVersion": Operation(policies.set_default_policy_version, Subject.POLICY),
    "ListEntitiesForPolicy": Operation(policies.list_entities_for_policy, Subject.POLICY),
    "TagPolicy": Operation(policies.tag_policy, Subject.POLICY),
    "UntagPolicy": Operation(policies.untag_policy, Subject.POLICY),
    "ListPolicyTags": Operation(policies.list_policy_tags, Subject.POLICY),
    "CreateOpenIDConnectProvider": Operation(providers.create_open_id_connect_provider, Subject.PROVIDER),
    "GetOpenIDConnectProvider": Operation(providers.get_open_id_connect_provider, Subject.PROVIDER),
    "ListOpenIDConnectProviders": Operation(providers.list_open_id_connect_providers, Subject.ACCOUNT),
    "DeleteOpenIDConnectProvider": Operation(providers.delete_open_id_connect_provider, Subject.PROVIDER),
    "AddClientIDToOpenIDConnectProvider": Operation(
        providers.add_client_id_to_open_id_connect_provider, Subject.PROVIDER
    ),
    "RemoveClientIDFromOpenIDConnectProvider": Operation(
        providers.remove_client_id_from_open_id_connect_provider, Subject.PROVIDER
    ),
    "UpdateOpenIDConnectProviderThumbprint": Operation(
        providers.update_open_id_connect_provider_thumbprint, Subject.PROVIDER
    ),
    "TagOpenIDConnectProvider": Operation(providers.tag_open_id_connect_provider, Subject.PROVIDER),
    "UntagOpenIDConnectProvider": Operation(providers.untag_open_id_connect_provider, Subject.PROVIDER),
    "ListOpenIDConnectProviderTags": Operation(providers.list_open_id_connect_provider_tags, Subject.PROVIDER),
    "GetAccountSummary": Operation(account.get_account_summary, Subject.ACCOUNT),
    "ListAccountAliases": Operation(account.list_account_aliases, Subject.ACCOUNT),
}

STS: Final[Mapping[str, Operation]] = {
    "AssumeRole": Operation(sts.assume_role, Subject.ROLE, free=True),
    "GetCallerIdentity": Operation(sts.get_caller_identity, Subject.ACCOUNT, free=True),
    "GetFederationToken": Operation(sts.get_federation_token, Subject.ACCOUNT),
    "GetSessionToken": Operation(sts.get_session_token, Subject.ACCOUNT, free=True),
}
"""The signed STS operations. AssumeRoleWithWebIdentity is unsigned and is handled in `web_identity.py`."""

OPERATIONS: Final[Mapping[str, Mapping[str, Operation]]] = {"iam": IAM, "sts": STS}
