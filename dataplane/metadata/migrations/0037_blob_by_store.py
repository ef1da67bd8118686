"""Adds an index from stores to their blobs.

A key is the first 32 bits of the blob's ID, which change every 65 seconds, followed by a store number. The blobs of a
store can therefore be read one period at a time, and new blobs touch only the last pages of the index.
"""

from django.db import migrations

CREATE_FUNCTION = """
CREATE OR REPLACE FUNCTION blob_store_keys(uuid, smallint[]) RETURNS bigint[]
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE AS $$
    SELECT ARRAY(SELECT (('x' || left($1::text, 8))::bit(32)::bigint << 16) + store FROM unnest($2) AS store)
$$
"""
# An interrupted build leaves an invalid index behind.
DROP_INDEX = "DROP INDEX CONCURRENTLY IF EXISTS blob_by_store"
# With a pending list, every lookup would read that list, and an occasional write would have to merge it.
CREATE_INDEX = """
CREATE INDEX CONCURRENTLY blob_by_store ON blob USING gin (blob_store_keys(id, stores)) WITH (fastupdate = off)
"""


class Migration(migrations.Migration):
    atomic = False

    dependencies = [
        ("metadata", "0036_index_passages"),
    ]

    operations = [
        migrations.RunSQL([CREATE_FUNCTION], "DROP FUNCTION blob_store_keys"),
        migrations.RunSQL([DROP_INDEX, CREATE_INDEX], [DROP_INDEX]),
    ]
