"""A backup sees the rows of its instant, even if a job replaces a whole table before the backup has read it."""

from __future__ import annotations

from rest_framework.authtoken.models import Token as PlainToken

from anvil_durability.backup.rows.snapshot import consistent_snapshot
from anvil_durability.backup.rows.tables import tables_of
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_site.node.features.access.rest_tokens import clean_up
from control.models import Role
from control.services.accounts import admin_users
from tests.integration.control.test_apply_revocations import ADMINISTRATOR, SettingsFile, file, regional
from tests.support.postgres import Databases

__all__ = ["file", "regional"]


def test_a_token_that_is_hashed_meanwhile_is_in_the_backup(control_databases: Databases, file: SettingsFile) -> None:
    user = admin_users.create("ann", password="a long passphrase", role=Role.SUPER_ADMIN, origin=ADMINISTRATOR)
    key = PlainToken.objects.create(user=user).key
    urls = {GLOBAL_ALIAS: control_databases.global_url, REGIONAL_ALIAS: control_databases.regional_url}
    with consistent_snapshot(urls, {alias: tables_of(alias) for alias in urls}) as instant:
        clean_up(is_embedded=False)
        assert instant.connections[GLOBAL_ALIAS].execute("SELECT key FROM authtoken_token").fetchall() == [(key,)]
    clean_up(is_embedded=False)
    assert not PlainToken.objects.exists()
