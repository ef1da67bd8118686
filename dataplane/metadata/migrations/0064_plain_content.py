"""Adds the indexes by which a job finds the PersonalDB entries and vector metadata that are not encrypted yet."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from dataplane.metadata.database.concurrent_index import ensure_index


def create_indexes(_apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    entries = "(group_id, index) WHERE NOT is_encrypted AND payload IS NOT NULL"
    ensure_index(editor, "personaldb_entry_plain", "personaldb_entry", entries)
    ensure_index(editor, "vector_item_plain", "vector_item", "(index_id, key) WHERE jsonb_typeof(hidden) = 'object'")


class Migration(migrations.Migration):
    atomic = False

    dependencies = [
        ("metadata", "0063_content_keys"),
    ]

    operations = [
        migrations.RunPython(create_indexes, migrations.RunPython.noop),
    ]
