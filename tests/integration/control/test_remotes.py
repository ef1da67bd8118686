"""Remotes: S3 endpoints elsewhere, named by commands."""

from __future__ import annotations

import io
import json
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.utils import timezone

from control import deployment
from control.deployment import Deployment, RegionalServices
from control.directory.subscriptions import load_remote, remote_ids, report_remote
from control.models import AuditEntry, Remote, Tenant
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.models import TaskRow
from dataplane.tasks.registry import TaskPostponed


@pytest.fixture(autouse=True)
def installed(key_ring: KeyRing, regional: RegionalServices, tenant: Tenant) -> Iterator[None]:
    deployment.install(Deployment(key_ring, regional))
    yield
    deployment.install(None)


def run(verb: str, *arguments: str) -> Any:
    output = io.StringIO()
    call_command(f"remotes_{verb}", *arguments, "--format", "json", stdout=output)
    return json.loads(output.getvalue())


def test_commands_lead_it_through_its_life(key_ring: KeyRing, tenant: Tenant, tmp_path: Path) -> None:
    named, secret = ("--tenant-name", "acme", "--name", "offsite"), tmp_path / "secret"
    secret.write_text("s3cr3t\n")
    keys = ("--access-key", "AK", "--secret-key-file", str(secret))
    made = run("create", *named, "--url", "https://127.0.0.1:9/", *keys)
    assert (made["url"], made["region"]) == ("https://127.0.0.1:9", "us-east-1")
    assert load_remote(tenant.pk, "offsite", key_ring) == ("https://127.0.0.1:9", "us-east-1", "AK", "s3cr3t")
    assert b"s3cr3t" not in bytes(Remote.objects.get().sealed_secret)
    with pytest.raises(CommandError, match=r"secret key is for https://127\.0\.0\.1:9.*--secret-key-file"):
        run("update", *named, "--url", "http://127.0.0.1:9")
    secret.write_text("other")
    run("update", *named, "--secret-key-file", str(secret), "--url", "http://127.0.0.2:9")
    assert load_remote(tenant.pk, "offsite", key_ring) == ("http://127.0.0.2:9", "us-east-1", "AK", "other")
    assert [each["name"] for each in run("list", "--tenant-name", "acme")] == list(remote_ids(tenant.pk)) == ["offsite"]
    for wrong in (
        ("--url", "ftp://x", *keys),
        ("--url", "http://x/?a=b", *keys),
        ("--url", "http://127.0.0.1:9", *keys),
    ):
        with pytest.raises(CommandError):  # the last one has a name that is taken
            run("create", *named, *wrong)
    assert run("delete", *named) == {"deleted": "acme/offsite"}
    assert load_remote(tenant.pk, "offsite", key_ring) is None
    audited = AuditEntry.objects.filter(target="acme/offsite").order_by("pk")
    assert [entry.action for entry in audited] == ["remote.create", "remote.update", "remote.delete"]
    assert not any("s3cr3t" in json.dumps([entry.before, entry.after]) for entry in audited)


def test_a_paused_remote_holds_its_tasks_until_it_is_resumed(key_ring: KeyRing, tenant: Tenant, tmp_path: Path) -> None:
    named, secret = ("--tenant-name", "acme", "--name", "offsite"), tmp_path / "secret"
    secret.write_text("s3cr3t")
    run("create", *named, "--url", "https://127.0.0.1:9", "--access-key", "AK", "--secret-key-file", str(secret))
    assert run("pause", *named)["paused"] is True
    with pytest.raises(TaskPostponed, match="anvil admin remotes resume offsite --tenant-name acme") as postponed:
        load_remote(tenant.pk, "offsite", key_ring)
    later = timezone.now() + timedelta(hours=1)
    for reason in (str(postponed.value), "another reason"):
        TaskRow.objects.create(kind="ReplicateObject", payload={}, due=later, last_error=reason)
    running = TaskRow.objects.create(kind="ReplicateObject", payload={}, holder="a worker that has seen the pause")

    assert run("resume", *named)["paused"] is False
    assert load_remote(tenant.pk, "offsite", key_ring) is not None
    assert [task.last_error for task in TaskRow.objects.filter(due=later)] == ["another reason"]
    assert list(TaskRow.objects.filter(changed=1)) == [running]


def test_a_working_bucket_does_not_hide_a_failing_one(tenant: Tenant) -> None:
    Remote.objects.create(tenant=tenant, name="offsite", url="https://127.0.0.1:9")

    def is_failing_after(bucket: str, error: str = "") -> bool | None:
        report_remote(tenant.pk, "offsite", bucket, error)
        return Remote.objects.get().is_failing

    assert [is_failing_after("full", "QuotaExceeded"), is_failing_after("other")] == [True, True]
    assert is_failing_after("full") is False
    assert is_failing_after("abandoned", "NoSuchBucket") is True
    Remote.objects.update(last_error_at=timezone.now() - timedelta(hours=1))
    assert is_failing_after("other") is False
