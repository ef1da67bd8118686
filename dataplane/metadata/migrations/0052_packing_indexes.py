"""Adds the indexes that find one bucket's waiting versions and sparse packs, and the recent small packs."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from dataplane.metadata.database.concurrent_index import ensure_index


def create_indexes(_apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    section = "CASE WHEN is_deferred THEN 2 WHEN is_inline THEN 1 ELSE 0 END"
    ensure_index(editor, "staged_version_by_bucket", "staged_version", f"(({section}), bucket_id, storage_class, since)")
    ensure_index(editor, "pack_sparse_by_bucket", "pack", "(bucket_id) WHERE live_bytes < size * 70 / 100")
    ensure_index(editor, "pack_small_by_age", "pack", "(idle_since) WHERE size < 4194304")


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("metadata", "0051_deferred_bodies")]

    operations = [migrations.RunPython(create_indexes, migrations.RunPython.noop)]
