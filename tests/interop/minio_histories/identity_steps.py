"""Random changes of MinIO's identities, and revocations at Anvil."""

from __future__ import annotations

import random
from typing import Any

from tests.interop.minio_histories.observation import RIGHTS_BUCKET, StoreState
from tests.support.programs.minio_access import AdminSession, document, rule, secret_of

_OWN_POLICIES = ("first", "second")
_GROUP = "team"


class IdentitySteps:
    """Each step returns its description. Names are never reused, so a revoked key must never work again."""

    def __init__(self, chance: random.Random) -> None:
        self._chance = chance
        self.credentials: list[tuple[str, str]] = []
        """Every access key and secret that has ever been valid."""
        self._users: list[str] = []
        self._accounts: list[str] = []
        self._parents: dict[str, str] = {}
        self._revoked: set[str] = set()

    def create_first_identities(self, admin: AdminSession) -> None:
        for name in _OWN_POLICIES:
            admin.policy(name, *self._statements())
        self._add_user(admin)
        admin.group(_GROUP, *self._users, policies=self._policies())

    def step(self, admin: AdminSession) -> str:
        actions = [self._add_user, self._add_account, self._change_policy, self._change_group]
        actions += [self._change_user] * 3 if self._users else []
        actions += [self._change_account, self._add_account] if self._accounts else []
        return self._chance.choice(actions)(admin)

    def revoke(self, admin: AdminSession, state: StoreState) -> str:
        """Disable or delete a key that works at Anvil."""
        working = [name for (name, _), allowed in state.rights.items() if allowed and not self.is_revoked(name)]
        if not working:
            return ""
        name, deletes = self._chance.choice(working), self._chance.random() < 0.5
        self._revoked.add(name)
        if deletes:
            route = "delete-service-account" if name in self._parents else "remove-user"
            admin.request("DELETE", route, {"accessKey": name})
        elif name in self._parents:
            admin.update_account(name, newStatus="off")
        else:
            admin.set_status(name, "disabled")
        return f"{'delete' if deletes else 'disable'} {name}"

    def is_revoked(self, name: str) -> bool:
        return name in self._revoked or self._parents.get(name) in self._revoked

    def _statements(self) -> list[dict[str, Any]]:
        actions, folders = ("GetObject", "DeleteObject", "GetObject DeleteObject"), ("a/*", "b/*")
        return [
            rule(effect, self._chance.choice(actions), f"{RIGHTS_BUCKET}/{self._chance.choice(folders)}")
            for effect in ("Allow", self._chance.choice(("Allow", "Deny")))
        ]

    def _policies(self) -> str:
        return ",".join(self._chance.sample((*_OWN_POLICIES, "readonly", "readwrite"), self._chance.randint(1, 2)))

    def _new_key(self, kind: str) -> str:
        name = f"{kind}-{len(self.credentials)}"
        self.credentials.append((name, secret_of(name)))
        return name

    def _new_secret(self, name: str) -> str:
        secret = f"rotated-secret-{len(self.credentials)}"
        self.credentials.append((name, secret))
        return secret

    def _add_user(self, admin: AdminSession) -> str:
        name, policies = self._new_key("user"), self._policies()
        admin.user(name, policies)
        self._users.append(name)
        return f"add {name} with {policies}"

    def _add_account(self, admin: AdminSession) -> str:
        enabled = [each for each in self._users if admin.get("user-info", {"accessKey": each})["status"] == "enabled"]
        name, parent = self._new_key("account"), self._chance.choice(("", *enabled))
        policies = (None, {}, document(), document(*self._statements()), document(*self._statements()))
        fields = self._chance.choice(({}, *({"policy": each} for each in policies)))
        admin.account(name, parent, **fields)
        self._accounts.append(name)
        self._parents[name] = parent
        return f"add {name} of {parent or 'root'} with {fields}"

    def _change_policy(self, admin: AdminSession) -> str:
        name, statements = self._chance.choice(_OWN_POLICIES), self._statements()
        admin.policy(name, *statements)
        return f"set the policy {name} to {statements}"

    def _change_group(self, admin: AdminSession) -> str:
        change = self._chance.choice(("enabled", "disabled", self._policies()))
        if change in ("enabled", "disabled"):
            admin.request("PUT", "set-group-status", {"group": _GROUP, "status": change})
        else:
            admin.set_policies(_GROUP, change, is_group=True)
        return f"change the group: {change}"

    def _change_user(self, admin: AdminSession) -> str:
        name = self._chance.choice(self._users)
        change = self._chance.choice(("enabled", "disabled", "join", "leave", "rotate", "delete", self._policies()))
        if change in ("enabled", "disabled"):
            admin.set_status(name, change)
        elif change in ("join", "leave"):
            admin.group(_GROUP, name, remove=change == "leave")
        elif change == "rotate":
            admin.user(name, secret=self._new_secret(name))
        elif change == "delete":
            admin.request("DELETE", "remove-user", {"accessKey": name})
            self._users.remove(name)
            self._accounts = [each for each in self._accounts if self._parents[each] != name]
        else:
            admin.set_policies(name, change)
        return f"change {name}: {change}"

    def _change_account(self, admin: AdminSession) -> str:
        name = self._chance.choice(self._accounts)
        change = self._chance.choice(("on", "off", "rotate", "delete", document(*self._statements())))
        if change in ("on", "off"):
            admin.update_account(name, newStatus=change)
        elif change == "rotate":
            admin.update_account(name, newSecretKey=self._new_secret(name))
        elif change == "delete":
            admin.request("DELETE", "delete-service-account", {"accessKey": name})
            self._accounts.remove(name)
        else:
            admin.update_account(name, newPolicy=change)
        return f"change {name}: {change}"
