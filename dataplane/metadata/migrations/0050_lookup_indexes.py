"""Adds the indexes that find a part by its offset, old uploads, and one bucket's changes of usage."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from dataplane.metadata.database.concurrent_index import ensure_index, ensure_partitioned_index


def create_indexes(_apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    ensure_index(editor, "version_part_by_start", "version_part", "(version_row_id, start) WHERE start IS NOT NULL")
    # The last condition always holds. It keeps the planner from choosing this index for the uploads of one bucket.
    ensure_index(editor, "upload_by_age", "upload", "(created, id) WHERE completed IS NULL AND created IS NOT NULL")
    ensure_partitioned_index(
        editor, "usage", "journal", "(bucket_id, xid, id) WHERE bytes_delta <> 0 OR versions_delta <> 0"
    )


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("metadata", "0049_part_offsets")]

    operations = [migrations.RunPython(create_indexes, migrations.RunPython.noop)]
