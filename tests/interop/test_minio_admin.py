"""One script of `mc` and minio-py gives the same results on a real MinIO and on Anvil, twice in a row."""

from __future__ import annotations

import io
import json
import subprocess
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from minio import Minio, MinioAdmin
from minio.credentials import AssumeRoleProvider, Provider, StaticProvider
from minio.error import MinioAdminException, S3Error

from tests.support.identities import allow, document
from tests.support.node_process import running_node
from tests.support.programs.other_stores import OtherStore, minio_server, program

SECRET = "8 chars!"
EXPIRY = (datetime.now(UTC) + timedelta(days=30)).strftime("%Y-%m-%dT00:00:00Z")
WRITING = document(allow("s3:GetObject", "s3:PutObject", "s3:ListBucket", resource=["arn:aws:s3:::media/*"]))
READING = document(allow("s3:GetObject", resource=["arn:aws:s3:::media/*"]))
TIMESTAMPS = ("updatedAt", "timestamp", "CreateDate", "UpdateDate")


def normalized(value: Any) -> Any:
    """Remove timestamps, the order of lists and the wording of errors, and parse nested documents."""
    if isinstance(value, dict):
        if value.get("status") == "error":
            return {"error": value["error"]["cause"]["error"].get("Code")}
        return {name: normalized(item) for name, item in sorted(value.items()) if name not in TIMESTAMPS}
    if isinstance(value, list):
        return sorted(map(normalized, value), key=json.dumps)
    if isinstance(value, str):
        return normalized(json.loads(value)) if value.startswith(("{", "[")) else ",".join(sorted(value.split(",")))
    return value


class Script:
    """Runs steps against one store and records their results."""

    def __init__(self, store: OtherStore, folder: Path) -> None:
        self.store, self.results = store, list[tuple[str, Any]]()
        self._folder, self._host = folder, store.url.removeprefix("http://")
        (folder / "writing.json").write_text(WRITING)
        (folder / "reading.json").write_text(READING)
        self.root = self.admin(store.access_key, store.secret_key)

    def admin(self, access_key: str, secret_key: str = SECRET) -> MinioAdmin:
        return MinioAdmin(endpoint=self._host, credentials=StaticProvider(access_key, secret_key), secure=False)

    def run_mc(self, line: str) -> subprocess.CompletedProcess[str]:
        alias = f"http://{self.store.access_key}:{self.store.secret_key}@{self._host}"
        command = [program("mc"), *(SECRET if word == "SECRET" else word for word in line.split())]
        environment = {"HOME": str(self._folder), "MC_HOST_s": alias}
        return subprocess.run(command, env=environment, cwd=self._folder, capture_output=True, text=True, check=False)

    def mc(self, line: str, select: Callable[[Any], Any] = lambda result: result, *, may_fail: bool = False) -> None:
        done = self.run_mc(f"--json {line}")
        assert may_fail or done.returncode == 0, (self.store.url, line, done.stdout, done.stderr)
        messages = json.loads("[" + done.stdout.replace("}\n{", "},{") + "]")
        self.results.append((line, (done.returncode, normalized([select(message) for message in messages]))))

    def call(self, method: Callable[..., Any], *arguments: Any, **options: Any) -> None:
        try:
            result = normalized(method(*arguments, **options))
        except MinioAdminException as error:
            result = (error._code, json.loads(error._body)["Code"])
        self.results.append((f"{method.__name__} {arguments} {options}", result))

    def expect_access(self, caller: str | Provider, expected: str) -> None:
        """Assert which of the operations put, get and list the caller may perform."""
        provider = StaticProvider(caller, SECRET) if isinstance(caller, str) else caller
        client = Minio(self._host, credentials=provider, secure=False, region=self.store.region)
        operations: dict[str, Callable[[], Any]] = {
            "put": lambda: client.put_object("media", "a", io.BytesIO(b"a"), 1),
            "get": lambda: client.get_object("media", "a").data,
            "list": lambda: list(client.list_objects("media")),
        }
        allowed = []
        for name, operation in operations.items():
            try:
                operation()
                allowed.append(name)
            except S3Error as error:
                assert error.response.status == 403
        assert " ".join(allowed) == expected, (self.store.url, self.results[-1])


def provision(script: Script) -> None:
    """Do what the setup job of a compose file does. The second run finds everything in place."""
    script.mc("mb --ignore-existing s/media")
    script.mc("admin user add s ann SECRET")
    script.mc("admin policy create s writing writing.json")
    script.mc("admin policy attach s writing --user ann")
    script.mc(
        "admin user svcacct add s ann --access-key reader --secret-key SECRET --policy reading.json", may_fail=True
    )
    script.call(script.root.user_info, "ann")
    script.call(script.root.policy_info, "writing")
    script.expect_access("ann", "put get list")
    script.expect_access("reader", "get")
    assume_role = partial(AssumeRoleProvider, sts_endpoint=script.store.url, access_key="ann", secret_key=SECRET)
    script.expect_access(assume_role(), "put get list")
    script.expect_access(assume_role(duration_seconds=604_800, policy=READING), "get")


def manage_groups_and_policies(script: Script) -> None:
    root, bob = script.root, "bob@example.com"
    script.call(root.user_add, bob, SECRET)
    script.expect_access(bob, "")
    script.mc(f"admin group add s team {bob} ann")
    script.call(root.policy_set, "readonly,writeonly", group="team")
    script.expect_access(bob, "put get")
    for line in ("user list s", "user info s ann", "group list s", "group info s team", "policy info s writing"):
        script.mc(f"admin {line}")
    script.mc("admin policy entities s")
    script.call(root.get_policy_entities, ["ann", bob], ["team"], ["readonly"])
    script.call(root.policy_list)
    script.mc("admin group disable s team")
    script.expect_access("ann", "")
    script.call(root.group_info, "team")
    script.call(root.group_enable, "team")
    script.mc("admin policy detach s writeonly --group team")
    script.expect_access(bob, "get")
    script.call(root.group_remove, "team")
    script.call(script.admin(bob).group_list)
    script.call(root.attach_policy, ["consoleAdmin"], user=bob)
    script.call(script.admin(bob).group_list)
    script.call(root.policy_add, "spare", policy=json.loads(READING))
    script.mc("admin policy remove s spare")
    script.call(root.policy_remove, "writing")
    script.mc(f"admin user remove s {bob}")
    script.call(root.group_remove, "team", ["ann"])
    script.mc("admin group remove s team")
    for method in (root.user_info, root.user_remove, root.group_info, root.policy_info, root.policy_remove):
        script.call(method, "missing")
    script.call(root.user_add, "cat", "short")


def manage_service_accounts(script: Script) -> None:
    root, ann = script.root, script.admin("ann")
    script.call(ann.add_service_account, access_key="job", secret_key=SECRET, name="nightly", expiration=EXPIRY)
    script.expect_access("job", "put get list")
    script.mc("admin user svcacct list s ann")
    script.mc("admin accesskey list s ann", lambda result: [each["accessKey"] for each in result["svcaccs"]])
    script.mc("admin user svcacct info s job")
    script.call(root.get_service_account, "reader")
    script.mc("admin user svcacct disable s job")
    script.expect_access("job", "")
    script.call(ann.update_service_account, access_key="job", status="on")
    script.call(root.update_service_account, access_key="job", status="on", policy=json.loads(READING))
    script.expect_access("job", "get")
    script.mc("admin user disable s ann")
    script.expect_access("job", "")
    script.call(root.user_enable, "ann")
    script.call(ann.delete_service_account, "job")
    script.call(root.get_service_account, "job")
    script.mc("admin accesskey create s --access-key of-root --secret-key SECRET")
    script.expect_access("of-root", "put get list")
    script.mc("admin accesskey remove s of-root")


def manage_quotas(script: Script) -> None:
    script.mc("quota set s/media --size 1GiB")
    script.mc("quota info s/media")
    script.mc("quota clear s/media")
    script.mc("quota info s/media")
    script.call(script.root.bucket_quota_get, "missing")
    script.mc("admin info s", lambda result: [result["info"]["mode"], result["info"]["servers"][0]["state"]])
    shown = script.run_mc("admin info s")
    assert (shown.returncode, "127.0.0.1" in shown.stdout) == (0, True), shown


EVERYTHING = (provision, manage_groups_and_policies, manage_service_accounts, manage_quotas)


@pytest.mark.parametrize(
    "parts", [pytest.param((provision,), id="setup"), pytest.param(EVERYTHING, id="all", marks=pytest.mark.long)]
)
def test_the_script_gives_equal_results_twice(tmp_path: Path, parts: tuple[Callable[[Script], None], ...]) -> None:
    for name in ("minio", "anvil"):
        (tmp_path / name).mkdir()
    with minio_server(tmp_path / "minio") as minio, running_node(tmp_path / "anvil", stores=1, workers=1) as node:
        scripts = Script(minio, tmp_path), Script(OtherStore(node.url, node.access_key, node.secret_key), tmp_path)
        for part in parts * 2:
            for script in scripts:
                part(script)
        # The installed MinIO is too old for this command.
        assert json.loads(scripts[1].run_mc("--json admin accesskey info s reader").stdout)["parentUser"] == "ann"
    differences = [pair for pair in zip(*(script.results for script in scripts), strict=True) if pair[0] != pair[1]]
    assert not differences, "\n".join(f"MinIO: {expected}\nAnvil: {actual}" for expected, actual in differences)
