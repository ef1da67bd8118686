"""Turns the state that the services have written into that of an earlier release, which had only the audit trail."""

from __future__ import annotations

from importlib import import_module

from django.db import connection

from control.models import AuditEntry, DefaultBucketName, DeploymentState, RevokedSecret, UnidentifiedRevocation

MIGRATION = import_module("control.migrations.0055_convert_audit_trail")


def forget_stored_state() -> None:
    for model in (DefaultBucketName, DeploymentState, UnidentifiedRevocation):
        model.objects.all().delete()
    with connection.cursor() as cursor:
        for table, columns in MIGRATION.COLUMNS.items():
            defaults = ", ".join(f"{column.split()[0]} = DEFAULT" for column in columns)
            cursor.execute(f"UPDATE {table} SET {defaults}")


def migrate() -> None:
    with connection.schema_editor() as editor:
        MIGRATION.convert(None, editor)


def upgrade_from_audit_trail(*, has_fingerprints: bool = True) -> None:
    """Repeat the upgrade. Releases up to 0.3.0 kept no fingerprints."""
    if not has_fingerprints:
        RevokedSecret.objects.all().delete()
    forget_stored_state()
    migrate()


def write_again_as_old_node() -> None:
    """Write each entry again as a node of 0.4.0 does beside new ones. Fingerprints keep the entries' IDs."""
    forget_stored_state()
    entries = list(AuditEntry.objects.order_by("pk").values())
    AuditEntry.objects.all().delete()
    for entry in entries:
        AuditEntry.objects.create(**{name: value for name, value in entry.items() if name != "created_at"})
