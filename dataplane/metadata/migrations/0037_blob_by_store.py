"""Adds an index from stores to their blobs.

A key is the first 32 bits of the blob's ID, which change every 65 seconds, followed by a store number. The blobs of a
store can therefore be read one period at a time, and new blobs touch only the last pages of the index.
"""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from dataplane.metadata.database.concurrent_index import ensure_index

CREATE_FUNCTION = """
CREATE OR REPLACE FUNCTION blob_store_keys(uuid, smallint[]) RETURNS bigint[]
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE AS $$
    SELECT ARRAY(SELECT (('x' || left($1::text, 8))::bit(32)::bigint << 16) + store FROM unnest($2) AS store)
$$
"""
# With a pending list, every lookup would read that list, and an occasional write would have to merge it.
DEFINITION = "USING gin (blob_store_keys(id, stores)) WITH (fastupdate = off)"


def create_index(_apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    ensure_index(editor, "blob_by_store", "blob", DEFINITION)


class Migration(migrations.Migration):
    atomic = False

    dependencies = [
        ("metadata", "0036_index_passages"),
    ]

    operations = [
        migrations.RunSQL([CREATE_FUNCTION], "DROP FUNCTION blob_store_keys CASCADE"),
        migrations.RunPython(create_index, migrations.RunPython.noop),
    ]
