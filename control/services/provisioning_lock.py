"""The lock that serializes provisioning, runs of `anvil apply`, and changes of their records."""

from __future__ import annotations

from django.db import connection

_LOCK = 0x616E76696C_70  # "anvilp" in ASCII


def lock_provisioning() -> None:
    """Keep other nodes from provisioning until the current transaction ends."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(%s)", [_LOCK])
