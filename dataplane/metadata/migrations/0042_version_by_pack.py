"""Adds the index from packs to their versions, which decides whether a pack is still in use."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from dataplane.metadata.database.concurrent_index import ensure_index


def create_index(_apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    ensure_index(editor, "object_version_by_pack", "object_version", "(pack_id) WHERE pack_id IS NOT NULL")


class Migration(migrations.Migration):
    atomic = False

    dependencies = [
        ("metadata", "0041_packs"),
    ]

    operations = [
        migrations.RunPython(create_index, migrations.RunPython.noop),
    ]
