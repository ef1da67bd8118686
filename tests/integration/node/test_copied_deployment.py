"""A node that starts from a copy of its files leaves the original's tiers, backups, remotes and webhooks alone."""

from __future__ import annotations

import json
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.integration.node.conftest import Node, StartNode
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


def resume_commands(node: Node) -> list[str]:
    result = node.command("cluster_status", "--format", "json", check=False)
    commands = re.findall(r"`anvil ([^`]*resume[^`]*)`", " ".join(json.loads(result.stdout)["troubles"]))
    assert result.returncode == 1 or not commands
    return commands


def start_copy(start_node: StartNode, source: Node, name: str, *, is_move: bool = False) -> Node:
    assert source.stop() == 0
    subprocess.run(["cp", "-a", source.storage, source.storage.with_name(name)], check=True)
    if is_move:
        shutil.rmtree(source.storage)
    node = start_node(name, {"WORKERS": "1"}, from_nothing=True)
    node.wait_ready()
    return node


@pytest.mark.long
def test_a_copy_starts_paused_and_a_moved_store_does_not(start_node: StartNode, tmp_path: Path) -> None:
    original, place, secret = start_node("original", {"WORKERS": "1"}), tmp_path / "backups", tmp_path / "secret"
    secret.write_text("unused")
    original.wait_ready()
    of_tenant, s3 = ("--tenant-name", "default"), original.s3()
    with webhook_receiver() as receiver:
        keys = ("--access-key", "AK", "--secret-key-file", str(secret))
        original.command("remotes_create", *of_tenant, "--name", "offsite", "--url", receiver.url, *keys)
        original.command("webhooks_create", *of_tenant, "--webhook-name", "hook", "--url", receiver.url)
        s3.create_bucket(Bucket="photos")
        topics = [{"TopicArn": "arn:aws:sns:us-east-1:default:hook", "Events": ["s3:ObjectCreated:*"]}]
        s3.put_bucket_notification_configuration(
            Bucket="photos", NotificationConfiguration={"TopicConfigurations": topics}
        )
        original.command("backup_schedule", str(place))
        wait_until(lambda: next(place.glob("backups/*/manifest.json"), None), "the node makes the backup")

        moved = start_copy(start_node, original, "moved", is_move=True)
        assert resume_commands(moved) == []
        moved.s3().put_object(Bucket="photos", Key="moved", Body=b"x")
        wait_until(lambda: receiver.told("photos"), "the event arrives")

        copy = start_copy(start_node, moved, "copy")
        copy.s3().put_object(Bucket="photos", Key="copy", Body=b"x")
        commands = resume_commands(copy)
        assert commands == [
            f"backup schedule {place} --resume --adopt",
            "admin remotes resume offsite --tenant-name default",
            "admin webhooks resume hook --tenant-name default",
        ]
        assert {key for _, key in receiver.told("photos")} == {"moved"}
        backups = set(place.glob("backups/*"))
        refused = copy.command("backup_create", str(place), "--keep", "1", check=False)
        assert refused.returncode == 1 and "--adopt" in refused.stderr
        assert set(place.glob("backups/*")) == backups
        for command in commands:
            group, verb, *arguments = shlex.split(command.removeprefix("admin "))
            copy.command(f"{group}_{verb}", *arguments)
        wait_until(lambda: ("ObjectCreated:Put", "copy") in receiver.told("photos"), "the event arrives")
        assert copy.stop() == 0
        again = start_node("copy", {"WORKERS": "1"}, from_nothing=True)
        again.wait_ready()
        assert resume_commands(again) == []
        reschedule = ("backup_schedule", str(place), "--keep", "3")
        again.command(*reschedule)
        assert again.stop() == 0
        replaced = start_node("moved", {"WORKERS": "1"}, from_nothing=True)
        replaced.wait_ready()
        assert "belongs to the deployment" in replaced.command(*reschedule, check=False).stderr
