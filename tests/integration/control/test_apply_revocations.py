"""APPLY_FILE and `anvil apply` after an administrator has ended access. Both run in this process."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command

from anvil_site.apply.at_start import apply_at_start
from anvil_site.configuration.option_sources import load_options
from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import App, AuditEntry, Bucket, Credential, Webhook
from control.services import cluster_status
from control.services.accounts import apps, credentials, webhooks
from control.services.buckets import buckets
from control.services.origin import AuditOrigin
from control.services.root_access import lock_root
from control.services.root_user import set_root_user
from control.services.topology import regions
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.buckets.bucket_states import RegionalBucketStates
from tests.upgrade.old_history import upgrade_from_audit_trail

SERVER_KEY = {"ANVIL_SECRET_ENCRYPTION_KEY": "0123456789abcdef" * 4}
KEYS = KeyRing(*load_options(SERVER_KEY).secret_keys)
NODE, ADMINISTRATOR = AuditOrigin("node:n"), AuditOrigin("user:ann")
ALLOW = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::data/*"}
DENY, PUBLIC = ALLOW | {"Effect": "Deny"}, ALLOW | {"Principal": "*"}
READ, WRITE = ({"action": f"object:{verb}", "resource": "data/*"} for verb in ("read", "write"))


@dataclass(frozen=True)
class SettingsFile:
    path: Path

    def write(self, tenant: dict[str, Any], secret: str = "stolen-secret") -> SettingsFile:
        self.path.with_name("secret").write_text(secret)
        self.path.write_text(json.dumps({"tenants": {"team": {"buckets": {"data": {}}} | tenant}}))
        return self

    def start(self) -> None:
        apply_at_start(load_options(SERVER_KEY | {"APPLY_FILE": str(self.path)}), NODE)

    def apply(self, *flags: str) -> None:
        call_command("apply", str(self.path), *flags)


@pytest.fixture
def regional() -> RegionalServices:
    return RegionalServices("us-east-1", RegionalBucketStates())


@pytest.fixture
def file(control_databases: object, regional: RegionalServices, tmp_path: Path) -> Iterator[SettingsFile]:
    regions.create(regional.region, origin=NODE)
    deployment.install(Deployment(KEYS, regional))
    yield SettingsFile(tmp_path / "anvil.yaml")
    deployment.install(None)


def describe() -> str:
    call_command("describe", stdout=(output := StringIO()))
    return output.getvalue()


def policy(*statements: dict[str, str]) -> dict[str, Any]:
    return {"Version": "2012-10-17", "Statement": statements}


def app(**settings: Any) -> dict[str, Any]:
    return {"policies": {"allow": policy(ALLOW), "deny": policy(DENY)}, "apps": {"web": settings}}


def bucket(**settings: Any) -> dict[str, Any]:
    return {"buckets": {"data": settings}}


def key(name: str = "web", **settings: Any) -> dict[str, Any]:
    return app(keys=[{"access_key": name, "secret_key": {"file": "secret"}, **settings}])


def working_secrets() -> list[str]:
    return [credentials.decrypt_secret(each, key_ring=KEYS) for each in Credential.objects.filter(enabled=True)]


RESTRICTIONS = {
    "grant": (app(grants=[READ, WRITE]), app(grants=[READ])),
    "access": tuple(app(access=[{"bucket": "data", "access": level}]) for level in ("read-write", "read")),
    "detached": (app(policies=["allow"]), app(policies=[])),
    "attached deny": (app(policies=["allow"]), app(policies=["allow", "deny"])),
    "inline": (app(inline_policies={"a": policy(ALLOW)}), app(inline_policies={})),
    "inline deny": (app(inline_policies={}), app(inline_policies={"a": policy(DENY)})),
    "boundary": (app(boundary=None), app(boundary="deny")),
    "managed": ({"policies": {"a": policy(ALLOW)}}, {"policies": {"a": policy(ALLOW, DENY)}}),
    "public": (bucket(public_read=True), bucket(public_read=False)),
    "policy": (bucket(policy=policy(PUBLIC)), bucket(policy=None)),
    "acl": (bucket(acl="public-read"), bucket(acl="private")),
    "block": (bucket(public_access_block=None), bucket(public_access_block={"IgnorePublicAcls": True})),
}


@pytest.mark.parametrize("name", RESTRICTIONS)
def test_only_the_command_restores_ended_access(
    file: SettingsFile, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    (wide, narrow), other = RESTRICTIONS[name], SettingsFile(file.path.with_name("other.yaml"))
    file.write(wide).start()
    given = describe()
    other.write(narrow).apply()
    restricted = describe()
    for _ in range(2):
        file.start()
        assert describe() == restricted != given
    assert "was skipped" in caplog.text and "no longer gives" not in caplog.text
    assert any("would restore access" in getattr(record, "reason", "") for record in caplog.records)
    file.apply()
    assert describe() == given
    other.start()  # A start still ends access that was added since.
    assert describe() == restricted


@pytest.mark.parametrize("remedy", ["command", "corrected file", "option removed"])
def test_the_status_names_a_skipped_setting_until_a_run_succeeds(file: SettingsFile, remedy: str) -> None:
    def reported() -> str:
        return "".join(each for each in cluster_status.status().troubles if "APPLY_FILE" in each)

    other = SettingsFile(file.path.with_name("other.yaml"))
    file.write(bucket(public_read=True)).start()
    assert not reported()
    other.write(bucket(public_read=False)).apply()
    file.start()
    other.apply()
    file.apply("--dry-run")
    assert "public_read" in reported() and f"`anvil apply {file.path}`" in reported()
    if remedy == "command":
        file.apply()
    elif remedy == "corrected file":
        file.write(bucket(public_read=False)).start()
    else:
        apply_at_start(load_options(SERVER_KEY), NODE)
    assert not reported()


def test_an_edited_file_gives_only_its_new_grants(file: SettingsFile) -> None:
    file.write(app(grants=[READ])).start()
    App.objects.get().grants.all().delete()
    file.write(app(grants=[READ, WRITE])).start()
    assert list(App.objects.get().grants.values("action", "resource")) == [WRITE]


def test_a_start_recreates_no_public_bucket_or_webhook(file: SettingsFile, regional: RegionalServices) -> None:
    file.write(bucket(public_read=True) | {"webhooks": {"hook": {"url": "https://hook.test"}}}).start()
    buckets.delete(Bucket.objects.get(), origin=ADMINISTRATOR, regional=regional)
    webhooks.delete(Webhook.objects.get(), origin=ADMINISTRATOR)
    file.start()
    assert not Bucket.objects.exists() and not Webhook.objects.exists()


def test_after_a_revocation_without_a_fingerprint_an_administrator_sets_the_secret(file: SettingsFile) -> None:
    file.write(key()).start()
    credentials.reset_secret(Credential.objects.get(), key_ring=KEYS, origin=ADMINISTRATOR)
    upgrade_from_audit_trail(has_fingerprints=False)
    for secret in ("second-secret", "stolen-secret"):
        with pytest.raises(CommandError, match="without a record of which"):
            file.write(key(), secret).apply()
    credentials.reset_secret(Credential.objects.get(), key_ring=KEYS, origin=ADMINISTRATOR, secret_key="second-secret")
    file.write(key(), "second-secret").apply("--check")
    for secret in ("second-secret", "third-secret", "stolen-secret"):
        file.write(key(), secret).start()
    assert working_secrets() == ["third-secret"]


def test_a_disabled_secret_is_refused_under_another_access_key(file: SettingsFile) -> None:
    file.write(key()).start()
    credentials.set_enabled(Credential.objects.get(), enabled=False, origin=ADMINISTRATOR)
    with pytest.raises(CommandError, match="secret of the disabled key 'web'"):
        file.write(key("renamed")).apply()
    file.write(key("renamed"), "second-secret").apply()
    assert working_secrets() == ["second-secret"]


@pytest.mark.parametrize("has_fingerprint", [True, False])
def test_a_secret_that_an_earlier_version_reinstated_fails_the_check(file: SettingsFile, has_fingerprint: bool) -> None:
    file.write(key(enabled=True)).start()
    credentials.reset_secret(Credential.objects.get(), key_ring=KEYS, origin=ADMINISTRATOR)
    credentials.reset_secret(Credential.objects.get(), key_ring=KEYS, origin=NODE, secret_key="stolen-secret")
    if not has_fingerprint:
        upgrade_from_audit_trail(has_fingerprints=False)
    for _ in range(2):
        with pytest.raises(CommandError, match="set again" if has_fingerprint else "1 difference"):
            file.apply("--check")
        file.start()
        assert working_secrets() == ([] if has_fingerprint else ["stolen-secret"])
    file.write(key(), "second-secret").start()
    assert working_secrets() == ["second-secret"]
    file.apply("--check")


@pytest.mark.parametrize("is_upgraded", [False, True])
@pytest.mark.parametrize("reason", ["Helm revision 7 leaked it", "Helm revision 7", "root_access=off"])
def test_no_reason_lets_a_file_undo_a_deactivation(file: SettingsFile, reason: str, is_upgraded: bool) -> None:
    file.write(key(enabled=True)).start()
    credentials.set_enabled(Credential.objects.get(), enabled=False, origin=AuditOrigin("command:root", reason))
    if is_upgraded:
        upgrade_from_audit_trail()
    file.start()
    with pytest.raises(CommandError, match="was disabled by command:root"):
        file.apply()
    assert not working_secrets()


def test_revocations_outlast_the_audit_trail(file: SettingsFile) -> None:
    file.write(key()).start()
    credentials.delete(Credential.objects.get(), origin=ADMINISTRATOR)
    upgrade_from_audit_trail(has_fingerprints=False)
    AuditEntry.objects.all().delete()
    file.start()
    assert not working_secrets()
    for enabled in (False, True):
        file.write(key("other", enabled=enabled), "second-secret").apply()
        AuditEntry.objects.all().delete()
    assert working_secrets() == ["second-secret"]


def test_a_missing_webhook_secret_is_one_mistake(file: SettingsFile) -> None:
    topic = {"TopicArn": "arn:aws:sns:us-east-1:team:hook", "Events": ["s3:ObjectCreated:*"]}
    hook = {"url": "https://hook.test", "secret": {"file": "missing"}}
    file.write(bucket(notification={"TopicConfigurations": [topic]}) | {"webhooks": {"hook": hook}})
    with pytest.raises(CommandError, match=r"has 1 mistake.*\n.*hook.secret"):
        file.apply()


@pytest.mark.parametrize("prunes", [True, False])
def test_a_retired_file_leaves_shared_access_to_the_other_file(file: SettingsFile, prunes: bool) -> None:
    file.write(key() | bucket(public_read=True)).apply()
    (other := SettingsFile(file.path.with_name("other.yaml"))).write(key()).apply()
    file.path.write_text("tenants: {}")
    file.apply(*[] if prunes else ["--no-prune"])
    assert (Bucket.objects.get().public_read, working_secrets()) == (not prunes, ["stolen-secret"])
    other.write({}).apply()
    assert not working_secrets()


@pytest.mark.parametrize("revocation", ["disable key", "disable app", "delete key"])
def test_renaming_an_app_does_not_reinstate_its_secret(file: SettingsFile, revocation: str) -> None:
    file.write(key()).start()
    if revocation == "disable key":
        credentials.set_enabled(Credential.objects.get(), enabled=False, origin=ADMINISTRATOR)
    elif revocation == "disable app":
        apps.set_enabled(App.objects.get(), enabled=False, origin=ADMINISTRATOR)
    else:
        credentials.delete(Credential.objects.get(), origin=ADMINISTRATOR)
    renamed = {"apps": {"renamed": key("renamed")["apps"]["web"]}}
    with pytest.raises(CommandError, match="'renamed' a new secret"):
        file.write(renamed).apply()
    file.start()
    assert not Credential.objects.filter(access_key="renamed").exists()

    file.path.write_text(json.dumps({"tenants": {"other": key("elsewhere")}}))
    call_command("apply", str(file.path), "--name", "other", stderr=(warnings := StringIO()))
    assert ("was revoked" if revocation == "delete key" else "secret of the disabled") in warnings.getvalue()
    file.write(renamed, "second-secret").apply()
    assert "second-secret" in working_secrets()


def test_a_file_does_not_unlock_the_root_key(file: SettingsFile) -> None:
    set_root_user("boss", "root-password", key_ring=KEYS, origin=NODE)
    lock_root(NODE)
    root = {"keys": [{"access_key": "boss", "enabled": True}]}
    file.path.write_text(json.dumps({"tenants": {"default": {"apps": {"root": root}}}}))
    with pytest.raises(CommandError, match="locked out by root_access=off"):
        file.apply()
    assert not working_secrets()


def test_only_an_attended_run_gives_a_deleted_apps_access_to_its_successor(file: SettingsFile) -> None:
    arn = "arn:aws:iam::team:user/web"
    shared = bucket(policy={"Version": "2012-10-17", "Statement": [ALLOW | {"Principal": {"AWS": arn}}]})
    file.write(shared | {"apps": {"web": {}}}).start()
    apps.delete(App.objects.get(), origin=ADMINISTRATOR)
    file.start()
    assert arn not in describe()
    file.apply()
    assert arn in describe() and App.objects.exists()


def test_a_file_enables_its_app_after_an_earlier_release_has_tagged_it(file: SettingsFile) -> None:
    file.write(app(enabled=False)).apply()
    change = {"before": {"tags": {}}, "after": {"tags": {"a": "b"}}}
    AuditEntry.objects.create(
        actor="app:team/admin", action="app.update", target="team/web", tenant="team", is_converted=False, **change
    )
    file.write(app(enabled=True)).apply()
    assert App.objects.get().enabled
