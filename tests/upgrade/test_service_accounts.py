"""Neither a restore nor a rollback lifts the limits of a service account or enables a disabled group."""

from __future__ import annotations

import secrets
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.identities import allow, settles
from tests.support.minio_admin import add_service_account, add_user, admin, policy
from tests.support.node_process import running_node
from tests.support.s3_node import App
from tests.upgrade.checkout import from_version, only_for_last_release, software_or_skip

pytestmark = [pytest.mark.long, only_for_last_release()]


def test_limits_survive_a_restore_and_a_rollback(tmp_path: Path) -> None:
    previous, place = software_or_skip(from_version()), str(tmp_path / "backups")
    options = {"ANVIL_SECRET_ENCRYPTION_KEY": secrets.token_hex(32)}
    with running_node(tmp_path / "first", workers=1, options=options) as node:
        root = App(node.url, node.region, node.access_key, node.secret_key)
        assert root.raw("PUT", "/media").status == 200
        user, member = add_user(root, allow("s3:*")), add_user(root, allow("s3:*"))
        reader = add_service_account(user, policy=policy(allow("s3:ListBucket")), expiration="2999-01-01T00:00:00Z")
        disabled = add_service_account(user, status="off")
        admin(root, "update-group-members", {"group": "team", "members": [member.access_key]})
        admin(root, "set-group-status", group="team", status="disabled")
        before = admin(root, "info-service-account", accessKey=reader.access_key)
        node.manage("backup_create", place)

    def can_write(url: str) -> list[bool]:
        return [replace(key, url=url).raw("PUT", "/media/a").status == 200 for key in (user, reader, disabled, member)]

    with running_node(tmp_path / "restored", workers=1, options=options) as node:
        node.manage("backup_restore", place)
        settles(replace(reader, url=node.url), "GET", "/media", 200)
        assert can_write(node.url) == [True, False, False, False]
        assert admin(replace(root, url=node.url), "info-service-account", accessKey=reader.access_key) == before
    with running_node(tmp_path / "first", workers=1, options=options, software=previous) as node:
        assert can_write(node.url) == [True, False, False, False]
