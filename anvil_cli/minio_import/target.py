"""Reads and writes Anvil's identities through the admin API."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import Any, Final

from anvil.s3.client import S3Client
from anvil.s3.connection import S3Connection
from anvil.s3.errors import FatalError, NotFoundError, S3ResponseError
from anvil.s3.request_signing import Credential
from anvil_cli.minio_import.entities import (
    DOCUMENT,
    ENABLED,
    EXPIRATION,
    FINGERPRINT,
    PARENT,
    EntityKind,
    EntityName,
    Fields,
    TargetEntity,
    account_fields,
    document_field,
    link_fields,
    linked,
    status_field,
)
from anvil_cli.s3_import.minio_admin import MinioAdminClient

_NO_EXPIRATION: Final = "1970-01-01T00:00:00Z"
_NO_POLICY: Final = '{"Statement": []}'


class IdentityTarget:
    def __init__(self, store: S3Client) -> None:
        self.admin = MinioAdminClient(store)
        self._endpoint = store.connection.endpoint

    def read_all(self, service_accounts: Iterable[EntityName]) -> dict[EntityName, TargetEntity]:
        """Return all policies, groups and users of the caller's tenant, and those of the service accounts it has."""
        try:
            users = self.admin.get("list-users", sealed=True)
        except S3ResponseError as error:
            raise FatalError(
                f"the target does not list its users ({error}); it must run this release of Anvil, and its key must "
                "have all permissions in its tenant"
            ) from error
        if not self.admin.is_anvil():
            raise FatalError(f"the target {self._endpoint.url} is not Anvil; check --to")
        found = {EntityName(EntityKind.USER, name): _user(user) for name, user in users.items()}
        for name, document in self.admin.get("list-canned-policies").items():
            found[EntityName(EntityKind.POLICY, name)] = TargetEntity(document_field(document))
        groups = [EntityName(EntityKind.GROUP, name) for name in self.admin.get("groups") or ()]
        return found | {each: entity for each in (*groups, *service_accounts) if (entity := self.read(each))}

    def read(self, entity: EntityName) -> TargetEntity | None:
        get, name = self.admin.get, entity.name
        try:
            match entity.kind:
                case EntityKind.POLICY:
                    return TargetEntity(document_field(get("info-canned-policy", {"name": name, "v": "2"})["Policy"]))
                case EntityKind.GROUP:
                    group = get("group", {"group": name})
                    return TargetEntity(status_field(group["status"]) | _attached(group.get("policy")))
                case EntityKind.USER:
                    return _user(get("user-info", {"accessKey": name}))
                case EntityKind.SERVICE_ACCOUNT:
                    return self._service_account(get("info-service-account", {"accessKey": name}, sealed=True))
        except NotFoundError:
            return None

    def accepts(self, access_key: str, secret_key: str) -> bool:
        """Return whether the target authenticates this key. A disabled key is not accepted."""
        credential = Credential(access_key, secret_key)
        connection = S3Connection(self._endpoint._replace(credential=credential, credential_source=None))
        try:
            connection.request("GET", "/", {"max-buckets": "1"})
        except S3ResponseError as error:
            return error.code == "AccessDenied"
        finally:
            connection.close()
        return True

    def write(self, entity: EntityName, present: Fields | None, changes: Fields, secret_key: str) -> None:
        """Create or change an entity. A new key is disabled, and only `set_enabled` enables a key."""
        request, name = self.admin.request, entity.name
        before = present or {}
        after = before | changes
        match entity.kind:
            case EntityKind.POLICY:
                request("PUT", "add-canned-policy", {"name": name}, after[DOCUMENT].encode())
            case EntityKind.GROUP:
                if present is None:
                    self._update_members(name, [], remove=False)
                if present is None or ENABLED in changes:
                    status = "enabled" if after.get(ENABLED) else "disabled"
                    request("PUT", "set-group-status", {"group": name, "status": status})
                self._write_links(entity, before, after)
            case EntityKind.USER:
                if FINGERPRINT in changes:
                    body = self.admin.seal({"secretKey": secret_key, "status": "disabled"})
                    request("PUT", "add-user", {"accessKey": name}, body)
                self._write_links(entity, before, after)
            case EntityKind.SERVICE_ACCOUNT:
                values = _account_values(changes, secret_key)
                if present is None:
                    values |= {"accessKey": name, "targetUser": after.get(PARENT, ""), "status": "off"}
                    request("PUT", "add-service-account", body=self.admin.seal(values))
                    if not after.get(PARENT) and not self._caller_name:
                        del self._caller_name  # The first such account reveals the name.
                else:
                    self._update_account(name, {f"new{key[0].upper()}{key[1:]}": each for key, each in values.items()})

    def set_enabled(self, entity: EntityName, *, enabled: bool) -> None:
        if entity.kind is EntityKind.USER:
            query = {"accessKey": entity.name, "status": "enabled" if enabled else "disabled"}
            self.admin.request("PUT", "set-user-status", query)
        else:
            self._update_account(entity.name, {"newStatus": "on" if enabled else "off"})

    def delete(self, entity: EntityName) -> None:
        match entity.kind:
            case EntityKind.POLICY:
                self.admin.request("DELETE", "remove-canned-policy", {"name": entity.name})
            case EntityKind.GROUP:
                self._update_members(entity.name, [], remove=True)
            case EntityKind.USER:
                self.admin.request("DELETE", "remove-user", {"accessKey": entity.name})
            case EntityKind.SERVICE_ACCOUNT:
                self.admin.request("DELETE", "delete-service-account", {"accessKey": entity.name})

    def _write_links(self, entity: EntityName, before: Fields, after: Fields) -> None:
        old, new = set(linked(before)), set(linked(after))
        for route, links in (("detach", old - new), ("attach", new - old)):
            if policies := sorted(each.name for each in links if each.kind is EntityKind.POLICY):
                body = self.admin.seal({"policies": policies, entity.kind.value: entity.name})
                self.admin.request("POST", f"idp/builtin/policy/{route}", body=body)
            for group in sorted(each.name for each in links if each.kind is EntityKind.GROUP):
                self._update_members(group, [entity.name], remove=route == "detach")

    def _update_members(self, group: str, members: list[str], *, remove: bool) -> None:
        body = json.dumps({"group": group, "members": members, "isRemove": remove}).encode()
        self.admin.request("PUT", "update-group-members", body=body)

    def _update_account(self, access_key: str, values: Mapping[str, Any]) -> None:
        self.admin.request("POST", "update-service-account", {"accessKey": access_key}, self.admin.seal(values))

    @cached_property
    def _caller_name(self) -> str:
        """The parent that the caller's own service accounts show, or "" if it has none."""
        accounts = self.admin.get("list-service-accounts", sealed=True).get("accounts")
        return str(accounts[0]["parentUser"]) if accounts else ""

    def _service_account(self, account: Mapping[str, Any]) -> TargetEntity:
        fields = status_field(account["accountStatus"]) | account_fields(account)
        fields[PARENT] = "" if account["parentUser"] == self._caller_name else account["parentUser"]
        if not account["impliedPolicy"]:
            fields |= document_field(json.loads(account["policy"]), empty_denies=True)
        return TargetEntity(fields, account["anvilId"], account["anvilSecretRevision"])


def _attached(names: str | None) -> Fields:
    return link_fields(EntityKind.POLICY, (names or "").split(","))


def _user(user: Mapping[str, Any]) -> TargetEntity:
    groups = link_fields(EntityKind.GROUP, user.get("memberOf") or ())
    fields = status_field(user["status"]) | _attached(user.get("policyName")) | groups
    return TargetEntity(fields, user["anvilId"], user["anvilSecretRevision"], user.get("anvilHasOtherAccess", True))


def _account_values(changes: Fields, secret_key: str) -> dict[str, Any]:
    values: dict[str, Any] = {name: changes[name] for name in ("name", "description") if name in changes}
    if FINGERPRINT in changes:
        values["secretKey"] = secret_key
    if DOCUMENT in changes:
        values["policy"] = json.loads(changes[DOCUMENT] or _NO_POLICY)
    if EXPIRATION in changes:
        values["expiration"] = changes[EXPIRATION] or _NO_EXPIRATION
    return values
