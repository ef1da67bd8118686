"""Access that leaves a settings file or DEFAULT_BUCKETS ends by default, but never on a guess."""

from __future__ import annotations

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from io import StringIO
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import connection, connections

from anvil_site.apply.at_start import apply_at_start
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.start.default_buckets import create_default_bucket
from control.models import (
    App,
    Bucket,
    BucketDocument,
    Credential,
    Grant,
    IamInlinePolicy,
    Node,
    NodeState,
    Region,
    Tenant,
    Webhook,
)
from control.services.accounts import apps, credentials, grants, tenants, webhooks
from control.services.buckets import bucket_documents
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from tests.integration.control.test_apply_revocations import (
    ADMINISTRATOR,
    ALLOW,
    KEYS,
    READ,
    SERVER_KEY,
    WRITE,
    SettingsFile,
    app,
    bucket,
    describe,
    file,
    policy,
    regional,
)
from tests.support.interleaving import blocks_another_session
from tests.support.waiting import wait_until

__all__ = ["file", "regional"]

HOOK = {"webhooks": {"hook": {"url": "https://hook.test/T0KEN?key=T0KEN"}}}


def keys(*names: str, **settings: Any) -> dict[str, Any]:
    return app(keys=[{"access_key": name, "secret_key": {"file": "secret"}} for name in names], **settings)


def working_keys() -> set[str]:
    return {key.access_key for key in Credential.objects.filter(enabled=True)}


def start(node: str, **variables: object) -> None:
    Node.objects.get_or_create(node_id=node, region=Region.objects.get())
    options = load_options(SERVER_KEY | {name: str(value) for name, value in variables.items()})
    for each in options.default_buckets:
        create_default_bucket(each, Tenant.objects.get(name="default"), AuditOrigin(f"node:{node}"))
    apply_at_start(options, AuditOrigin(f"node:{node}"))


@pytest.mark.parametrize("way", ["apply", "start"])
def test_what_leaves_the_file_ends_and_everything_else_stays(file: SettingsFile, way: str) -> None:
    run = getattr(file, way)
    file.write(keys("kept", "gone", grants=[READ]) | bucket(public_read=True) | HOOK)
    run()
    grants.grant(App.objects.get(), **WRITE, origin=ADMINISTRATOR)
    credentials.issue(App.objects.get(), key_ring=KEYS, origin=ADMINISTRATOR, access_key="by-hand")
    file.write(keys("kept") | {"buckets": {}}).apply("--dry-run")
    assert working_keys() == {"kept", "gone", "by-hand"}
    run()
    assert working_keys() == {"kept", "by-hand"}
    assert list(Grant.objects.values("action", "resource")) == [WRITE]
    assert not Bucket.objects.get().public_read and not Webhook.objects.get().enabled
    file.write(keys("kept") | HOOK)
    run()
    assert Webhook.objects.get().enabled


def named_in_policies(file: SettingsFile) -> dict[str, Any]:
    """Apply a file whose bucket policy and inline policy name the apps alice and web, and return its settings."""
    arns = [f"arn:aws:iam::team:user/{name}" for name in ("alice", "web")]
    by_name: dict[str, Any] = {"Condition": {"StringEquals": {"aws:username": ["alice", "web"]}}}
    by_arn: dict[str, Any] = {"Principal": {"AWS": arns}}
    settings = app(inline_policies={"own": policy(ALLOW | by_name)}) | bucket(policy=policy(ALLOW | by_arn))
    file.write(settings).apply()
    apps.insert(Tenant.objects.get(name="team"), "alice", origin=ADMINISTRATOR)
    return settings


def stored_policies() -> int:
    return BucketDocument.objects.filter(kind=DocumentKind.POLICY).count() + IamInlinePolicy.objects.count()


@pytest.mark.parametrize("restarts", [False, True])
def test_a_statement_that_named_a_deleted_app_is_still_pruned(file: SettingsFile, restarts: bool) -> None:
    named_in_policies(file)
    apps.delete(App.objects.get(name="alice"), origin=ADMINISTRATOR)
    if restarts:
        file.start()
    assert describe().count("(deleted)") == stored_policies() == 2
    file.write(app()).apply()
    assert stored_policies() == 0


def test_a_statement_is_still_pruned_if_its_app_was_deleted_during_a_run(file: SettingsFile) -> None:
    settings, deletions = named_in_policies(file), []
    settings["apps"]["other"] = {"grants": [READ]}

    def delete_before_the_record(execute: Callable[..., object], sql: str, *arguments: object) -> object:
        if sql.startswith('DELETE FROM "control_appliedfile"'):
            deletions.append(thread.submit(apps.delete, App.objects.get(name="alice"), origin=ADMINISTRATOR))
            wait_until(lambda: deletions[0].done() or blocks_another_session(connection.connection), "it ends or waits")
        return execute(sql, *arguments)

    with ThreadPoolExecutor(1) as thread:
        with connection.execute_wrapper(delete_before_the_record):
            file.write(settings).apply()
        thread.submit(connections.close_all)
    deletions[0].result()
    file.write(app()).apply()
    assert stored_policies() == 0


@pytest.mark.parametrize("giver", ["file", "node"])
def test_a_statement_that_named_a_deleted_app_stays_while_another_gives_it(file: SettingsFile, giver: str) -> None:
    settings = named_in_policies(file)
    if giver == "file":
        SettingsFile(file.path.with_name("other.yaml")).write(settings).apply()
    else:
        start("b", APPLY_FILE=file.path)
    apps.delete(App.objects.get(name="alice"), origin=ADMINISTRATOR)
    start("a", APPLY_FILE=file.write(app()).path)
    assert stored_policies() == 2


def test_a_start_keeps_what_other_nodes_give_until_they_drop_it_or_are_removed(file: SettingsFile) -> None:
    for node, names in (("a", ["shared", "a-key"]), ("b", ["shared", "b-key"]), ("a", ["a-key"])):
        start(node, APPLY_FILE=file.write(keys(*names)).path)
    assert working_keys() == {"shared", "a-key", "b-key"}
    file.apply()
    assert working_keys() == {"shared", "a-key", "b-key"}
    start("b", APPLY_FILE=file.write(keys("b-key")).path)
    assert working_keys() == {"a-key", "b-key"}
    Node.objects.filter(node_id="a").update(state=NodeState.REMOVED)
    start("b", APPLY_FILE=file.path)
    assert working_keys() == {"b-key"}


def test_the_command_does_not_wait_for_nodes_that_share_the_file(file: SettingsFile) -> None:
    for node in "ab":
        start(node, APPLY_FILE=file.write(keys("kept", "gone")).path)
    file.write(keys("kept")).apply()
    start("a", APPLY_FILE=file.write(keys("kept", "gone")).path)
    assert working_keys() == {"kept"}


def test_what_left_under_the_previous_release_ends_when_all_nodes_are_upgraded(file: SettingsFile) -> None:
    file.write(keys("kept", "gone")).apply()
    file.write(keys("kept")).apply("--no-prune")
    Node.objects.create(node_id="old", region=Region.objects.get(), applied_access=None)
    start("a", APPLY_FILE=file.path)
    assert working_keys() == {"kept", "gone"}
    start("old", APPLY_FILE=file.path)
    assert working_keys() == {"kept"}


def test_a_skipped_setting_is_not_pruned_and_keeps_no_other_key_alive(file: SettingsFile) -> None:
    file.write(keys("revoked", "gone", grants=[READ]) | bucket(public_read=True)).start()
    credentials.delete(Credential.objects.get(access_key="revoked"), origin=ADMINISTRATOR)
    file.write(keys("revoked", grants=[READ]) | bucket(public_read=True)).start()
    assert not working_keys() and Grant.objects.exists() and Bucket.objects.get().public_read


def test_another_file_under_the_same_path_ends_nothing(file: SettingsFile) -> None:
    file.write(keys("first")).apply()
    file.path.write_text(json.dumps({"tenants": {"other": keys("second")}}))
    with pytest.raises(CommandError, match="had only other tenants"):
        file.apply()
    file.apply("--name", "second")
    assert working_keys() == {"first", "second"}
    file.apply("--prune")
    assert working_keys() == {"second"}


@pytest.mark.parametrize("adds_names", [False, True])
def test_files_that_shared_a_path_without_pruning_end_only_their_own_access(
    file: SettingsFile, adds_names: bool
) -> None:
    file.write({})
    for tenant in "abc":
        file.path.write_text(json.dumps({"tenants": {tenant: keys(f"{tenant}-kept", f"{tenant}-gone")}}))
        file.apply("--no-prune")
    expected = working_keys()
    for tenant in "acb":
        name = {"name": tenant} if adds_names else {}
        file.path.write_text(json.dumps(name | {"tenants": {tenant: keys(f"{tenant}-kept")}}))
        file.apply()
        expected.remove(f"{tenant}-gone")
        assert working_keys() == expected


def test_a_policy_that_leaves_default_buckets_ends(file: SettingsFile) -> None:
    def public() -> dict[str, bool]:
        policies = BucketDocument.objects.filter(kind=DocumentKind.POLICY)
        return {each.bucket.name: "PutObject" in each.text for each in policies}

    tenants.create("default", origin=ADMINISTRATOR)
    for node in "ab":
        start(node, DEFAULT_BUCKETS="gone:download,less:public,closed:download,manual")
    text = BucketDocument.objects.get(bucket__name="gone", kind=DocumentKind.POLICY).text.replace("gone", "manual")
    bucket_documents.change(
        Bucket.objects.get(name="manual"), DocumentKind.POLICY, lambda _: text, origin=ADMINISTRATOR
    )
    start("a", DEFAULT_BUCKETS="less:download,closed,manual")
    assert public() == {"gone": False, "less": True, "closed": False, "manual": False}
    start("b", DEFAULT_BUCKETS="less:download,closed,manual")
    assert public() == {"less": False, "manual": False}
    for node in "ab":
        start(node)
    assert public() == {"manual": False} and Bucket.objects.count() == 4
    start("a", DEFAULT_BUCKETS="gone:download")
    assert public() == {"gone": False, "manual": False}
    bucket_documents.change(Bucket.objects.get(name="gone"), DocumentKind.POLICY, lambda _: None, origin=ADMINISTRATOR)
    start("a", DEFAULT_BUCKETS="gone:download")
    assert public() == {"manual": False}


def test_a_token_in_a_url_is_neither_described_nor_listed(file: SettingsFile, monkeypatch: pytest.MonkeyPatch) -> None:
    file.write(HOOK).apply()
    file.path.write_text(described := describe())
    file.apply("--check")
    call_command("webhooks_list", "--format", "json", stdout=(listed := StringIO()))
    assert "hook.test" in listed.getvalue() and "T0KEN" not in described + listed.getvalue()
    monkeypatch.setenv("WEBHOOK_URL_TEAM_HOOK", "https://hook.test/new")
    file.apply()
    assert webhooks.decrypt_url(Webhook.objects.get(), key_ring=KEYS) == "https://hook.test/new"
    file.apply("--check")
    with pytest.raises(CommandError, match="fragment") as refusal:
        file.write({"webhooks": {"hook": {"url": "https://hook.test/T0KEN#T0KEN"}}}).apply()
    assert "T0KEN" not in str(refusal.value)
