"""Reports the access entries that were deleted with a bucket.

They are not restored, because an entry may have been removed after the backup, and its recipient's name reused.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Final

from anvil_durability.backup.rows.saved_tables import Row, SavedTables
from anvil_durability.backup.targets.base import BackupFailed
from control.models import Role

_ENTRY: Final = "control_bucketaccess"
_APP: Final = "control_app"
_USER: Final = "control_adminuser"


def access_entry_notices(tables: SavedTables, bucket: Row) -> Iterator[str]:
    """Yield an explanation and the command that creates each entry again, if the saved bucket had any entries."""
    if _ENTRY not in tables:  # The backup was made by an earlier version.
        return
    try:
        entries = list(tables.rows(_ENTRY, bucket_id=bucket["id"] or ""))
        if not entries:
            return
        recipients = _recipients_by_app(tables, bucket["tenant_id"] or "")
    except BackupFailed as error:  # The objects can be restored without these tables.
        yield f"The bucket's access entries are not restored and cannot be listed: {error}"
        return
    yield "The bucket's access entries are not restored. Run these commands for those that should still apply:"
    for entry in entries:
        if entry["provider_group"]:
            recipient = f"--group={entry['provider_group']}"
        elif entry["invitee"]:
            recipient = f"--invitation={entry['invitee']}"
        else:
            recipient = recipients[entry["app_id"]]
        arguments = (f"{bucket['name']}/{entry['folder']}", recipient, f"--access={entry['level']}")
        yield f"  anvil admin access give {shlex.join(arguments)}"


def _recipients_by_app(tables: SavedTables, tenant_id: str) -> dict[str | None, str]:
    """Return the command-line option that names each app of the tenant, or the member to whom it belongs."""
    apps = {app["id"]: f"--app={app['name']}" for app in tables.rows(_APP, tenant_id=tenant_id)}
    members = tables.rows(_USER, tenant_id=tenant_id, role=Role.MEMBER.value)
    return apps | {user["app_id"]: f"--user={user['username']}" for user in members if user["credential_id"] is None}
