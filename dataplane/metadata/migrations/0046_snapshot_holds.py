"""Keeps the deleted content of warehouses while a metadata snapshot refers to it, so that tables survive a recovery."""

from django.db import migrations

_SETTINGS = "SET search_path FROM CURRENT SET enable_seqscan = off"

# A blob that is still referenced gets its task too, because its last reference may go before the snapshots do.
HOLD = f"""
CREATE FUNCTION hold_for_snapshots(ids uuid[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO task AS t (kind, payload, key, priority)
    SELECT 'DeleteObject', jsonb_build_object(
        'blob_id', id, 'in_use', ARRAY[extract(epoch FROM created), extract(epoch FROM clock_timestamp())]
    ), id::text, 1
    FROM blob WHERE id = ANY (ids) ORDER BY id
    ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE
    SET payload = excluded.payload, priority = excluded.priority, changed = t.changed + 1;
END $$ {_SETTINGS}
"""
# A namespace outlives its tables, so the files of a dropped table are held too.
TRACK = f"""
CREATE FUNCTION warehouse_track() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM iceberg_namespace WHERE bucket_id = OLD.bucket_id) THEN
        RETURN NULL;
    ELSIF TG_TABLE_NAME = 'pack' THEN
        PERFORM hold_for_snapshots(ARRAY[OLD.id]);
    ELSE
        PERFORM hold_for_snapshots(ARRAY(SELECT blob_id FROM version_part WHERE version_row_id = OLD.id) || OLD.blob_id);
    END IF;
    RETURN NULL;
END $$ {_SETTINGS}
"""
_HAD_BLOBS = "(OLD.blob_id IS NOT NULL OR OLD.part_count > 0)"
TRIGGERS = [
    f"CREATE TRIGGER warehouse_{name} AFTER {event} FOR EACH ROW {condition} EXECUTE FUNCTION warehouse_track()"
    for name, event, condition in (
        ("delete", "DELETE ON object_version", f"WHEN {_HAD_BLOBS}"),
        # Packing keeps the previous blob by itself.
        ("update", "UPDATE OF blob_id ON object_version", f"WHEN ({_HAD_BLOBS} AND NEW.pack_id IS NULL)"),
        ("pack", "DELETE ON pack", ""),
    )
]


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0045_storage_classes'),
    ]

    operations = [
        migrations.RunSQL([HOLD, TRACK, *TRIGGERS], "DROP FUNCTION warehouse_track, hold_for_snapshots CASCADE"),
    ]
