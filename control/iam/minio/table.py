"""The supported routes of MinIO's admin API, with the rights that they need. Other routes are rejected."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from control.iam.minio import groups, import_records, policies, service_accounts, tiers, usage, users
from control.iam.minio.call import AdminRoute
from dataplane.access.minio_admin import AdminAction

_ROUTES: Final = (
    AdminRoute(
        "PUT",
        "add-user",
        users.add_user,
        (AdminAction.CREATE_USER,),
        ("CreateUser", "CreateAccessKey", "UpdateAccessKey"),
        sealed_request=True,
        self_service=True,
    ),
    AdminRoute("GET", "user-info", users.user_info, (AdminAction.GET_USER,), ("GetUser",), self_service=True),
    AdminRoute("GET", "list-users", users.list_users, (AdminAction.LIST_USERS,), ("ListUsers",), sealed_response=True),
    AdminRoute(
        "PUT", "set-user-status", users.set_user_status, (AdminAction.ENABLE_USER,), ("UpdateUser", "UpdateAccessKey")
    ),
    AdminRoute(
        "DELETE", "remove-user", users.remove_user, (AdminAction.DELETE_USER,), ("DeleteUser", "DeleteAccessKey")
    ),
    AdminRoute(
        "PUT",
        "update-group-members",
        groups.update_group_members,
        (AdminAction.ADD_USER_TO_GROUP,),
        ("CreateGroup", "AddUserToGroup", "RemoveUserFromGroup", "DeleteGroup"),
    ),
    AdminRoute("GET", "group", groups.group_info, (AdminAction.GET_GROUP,), ("GetGroup",)),
    AdminRoute("GET", "groups", groups.list_groups, (AdminAction.LIST_GROUPS,), ("ListGroups",)),
    AdminRoute(
        "PUT",
        "set-group-status",
        groups.set_group_status,
        (AdminAction.ENABLE_GROUP,),
        ("PutGroupPolicy", "DeleteGroupPolicy"),
    ),
    AdminRoute(
        "PUT",
        "add-canned-policy",
        policies.add_policy,
        (AdminAction.CREATE_POLICY,),
        ("CreatePolicy", "CreatePolicyVersion"),
    ),
    AdminRoute("GET", "info-canned-policy", policies.policy_info, (AdminAction.GET_POLICY,), ("GetPolicyVersion",)),
    AdminRoute(
        "GET",
        "list-canned-policies",
        policies.list_policies,
        (AdminAction.LIST_POLICIES,),
        ("ListPolicies", "GetPolicyVersion"),
    ),
    AdminRoute(
        "DELETE", "remove-canned-policy", policies.remove_policy, (AdminAction.DELETE_POLICY,), ("DeletePolicy",)
    ),
    AdminRoute(
        "POST",
        "idp/builtin/policy/attach",
        policies.attach_policies,
        (AdminAction.ATTACH_POLICY, AdminAction.UPDATE_POLICY_ASSOCIATION),
        ("AttachUserPolicy", "AttachGroupPolicy"),
        sealed_request=True,
        sealed_response=True,
    ),
    AdminRoute(
        "POST",
        "idp/builtin/policy/detach",
        policies.detach_policies,
        (AdminAction.ATTACH_POLICY, AdminAction.UPDATE_POLICY_ASSOCIATION),
        ("DetachUserPolicy", "DetachGroupPolicy"),
        sealed_request=True,
        sealed_response=True,
    ),
    AdminRoute(
        "PUT",
        "set-user-or-group-policy",
        policies.set_policies,
        (AdminAction.ATTACH_POLICY,),
        ("AttachUserPolicy", "AttachGroupPolicy", "DetachUserPolicy", "DetachGroupPolicy"),
    ),
    AdminRoute(
        "GET",
        "idp/builtin/policy-entities",
        policies.policy_entities,
        (AdminAction.LIST_POLICIES, AdminAction.LIST_USERS, AdminAction.LIST_GROUPS),
        ("ListEntitiesForPolicy",),
        sealed_response=True,
    ),
    AdminRoute(
        "PUT",
        "add-service-account",
        service_accounts.add_service_account,
        (AdminAction.CREATE_SERVICE_ACCOUNT,),
        ("CreateAccessKey",),
        sealed_request=True,
        sealed_response=True,
        self_service=True,
    ),
    AdminRoute(
        "GET",
        "info-service-account",
        service_accounts.service_account_info,
        (AdminAction.LIST_SERVICE_ACCOUNTS,),
        ("ListAccessKeys",),
        sealed_response=True,
        self_service=True,
    ),
    AdminRoute(
        "GET",
        "info-access-key",
        service_accounts.access_key_info,
        (AdminAction.LIST_SERVICE_ACCOUNTS,),
        ("ListAccessKeys",),
        sealed_response=True,
        self_service=True,
    ),
    AdminRoute(
        "GET",
        "list-service-accounts",
        service_accounts.list_service_accounts,
        (AdminAction.LIST_SERVICE_ACCOUNTS,),
        ("ListAccessKeys",),
        sealed_response=True,
        self_service=True,
    ),
    AdminRoute(
        "GET",
        "list-access-keys-bulk",
        service_accounts.list_access_keys,
        (AdminAction.LIST_SERVICE_ACCOUNTS,),
        ("ListAccessKeys",),
        sealed_response=True,
        self_service=True,
    ),
    AdminRoute(
        "POST",
        "update-service-account",
        service_accounts.update_service_account,
        (AdminAction.UPDATE_SERVICE_ACCOUNT,),
        ("CreateAccessKey", "UpdateAccessKey"),
        sealed_request=True,
        status=204,
    ),
    AdminRoute(
        "DELETE",
        "delete-service-account",
        service_accounts.delete_service_account,
        (AdminAction.REMOVE_SERVICE_ACCOUNT,),
        ("DeleteAccessKey",),
        self_service=True,
        status=204,
    ),
    AdminRoute("PUT", "set-bucket-quota", usage.set_bucket_quota, (AdminAction.SET_BUCKET_QUOTA,), ()),
    AdminRoute(
        "GET", "get-bucket-quota", usage.get_bucket_quota, (AdminAction.GET_BUCKET_QUOTA,), ("GetAccountSummary",)
    ),
    AdminRoute("PUT", "tier", tiers.add_tier, (AdminAction.SET_TIER,), (), sealed_request=True, status=204),
    AdminRoute("GET", "tier", tiers.list_tiers, (AdminAction.LIST_TIER,), ()),
    AdminRoute("GET", "tier-stats", tiers.tier_statistics, (AdminAction.LIST_TIER,), ()),
    AdminRoute("GET", "tier/NAME", tiers.check_tier, (AdminAction.LIST_TIER,), (), status=204),
    AdminRoute("POST", "tier/NAME", tiers.edit_tier, (AdminAction.SET_TIER,), (), sealed_request=True, status=204),
    AdminRoute("DELETE", "tier/NAME", tiers.remove_tier, (AdminAction.SET_TIER,), (), status=204),
    AdminRoute("GET", "info", usage.server_info, (AdminAction.SERVER_INFO,), ("GetAccountSummary",)),
    AdminRoute("GET", "datausageinfo", usage.data_usage_info, (AdminAction.DATA_USAGE_INFO,), ("GetAccountSummary",)),
    *(
        AdminRoute(method, f"anvil/{path}", handler, (AdminAction.ATTACH_POLICY,), (), affects_caches=False)
        for method, path, handler in (
            ("GET", "imports", import_records.list_imports),
            ("GET", "import-entries", import_records.read_entries),
            ("PUT", "set-import-entries", import_records.write_entries),
            ("PUT", "set-import-state", import_records.set_state),
            ("PUT", "accept-import", import_records.accept),
        )
    ),
)

ROUTES: Final[Mapping[tuple[str, str], AdminRoute]] = {(route.method, route.path): route for route in _ROUTES}


def find_route(method: str, path: str) -> AdminRoute | None:
    return ROUTES.get((method, "tier/NAME" if path.startswith("tier/") else path))
