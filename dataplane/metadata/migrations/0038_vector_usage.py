"""Tracks the size of each vector index. Triggers do so, because older nodes also write vectors during an upgrade."""

from django.db import migrations, models

TEXT_BYTES = "octet_length(key) + octet_length(metadata::text) + coalesce(octet_length(hidden::text), 0)"


def _apply(sign, rows):
    # Deleted indexes are skipped, because their removal locks the index before its vectors.
    return f"""UPDATE vector_index i SET stored_bytes = stored_bytes {sign} (4 * d.vectors * i.dimension + d.text_bytes)
        FROM (SELECT index_id, count(*) AS vectors, sum({TEXT_BYTES}) AS text_bytes FROM {rows} GROUP BY index_id) d
        WHERE i.id = d.index_id AND i.bucket_id IS NOT NULL;"""


TRACK = f"""
CREATE OR REPLACE FUNCTION vector_track_usage() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP <> 'DELETE' THEN
        {_apply("+", "new_rows")}
    END IF;
    IF TG_OP <> 'INSERT' THEN
        {_apply("-", "old_rows")}
    END IF;
    RETURN NULL;
END $$ SET search_path FROM CURRENT
"""
TRIGGERS = [
    f"CREATE TRIGGER track_{event} AFTER {event} ON vector_item REFERENCING {tables} "
    "FOR EACH STATEMENT EXECUTE FUNCTION vector_track_usage()"
    for event, tables in (
        ("insert", "NEW TABLE AS new_rows"),
        ("update", "OLD TABLE AS old_rows NEW TABLE AS new_rows"),
        ("delete", "OLD TABLE AS old_rows"),
    )
]
# Adding the difference preserves concurrent writes. The sort finishes the count before any row is locked.
RECOUNT = f"""
CREATE OR REPLACE FUNCTION vector_recount_usage() RETURNS void LANGUAGE sql AS $$
    WITH counted AS MATERIALIZED (
        SELECT id, (
            SELECT coalesce(sum(4 * i.dimension + {TEXT_BYTES}), 0) FROM vector_item WHERE index_id = i.id
        ) - stored_bytes AS difference
        FROM vector_index i WHERE bucket_id IS NOT NULL ORDER BY difference
    )
    UPDATE vector_index i SET stored_bytes = stored_bytes + difference FROM counted WHERE i.id = counted.id
$$ SET search_path FROM CURRENT
"""


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0037_blob_by_store"),
    ]

    operations = [
        migrations.AddField(
            model_name="vectorindexrow", name="stored_bytes", field=models.BigIntegerField(db_default=0)
        ),
        migrations.RunSQL(
            [TRACK, *TRIGGERS, RECOUNT], "DROP FUNCTION vector_track_usage(), vector_recount_usage() CASCADE"
        ),
    ]
