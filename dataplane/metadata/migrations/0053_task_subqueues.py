"""Indexes tasks by their bucket or webhook, and makes the triggers of storage classes name the bucket."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from dataplane.metadata.database.concurrent_index import ensure_index

# The condition always holds. It keeps the planner from choosing this index for other statements.
INDEX = """(kind, (dead::int), (
    coalesce(
        'bucket/' || coalesce(payload ->> 'bucket', payload ->> 'bucket_id'), 'webhook/' || (payload ->> 'webhook'), ''
    ) || CASE WHEN payload ? 'unbatched' THEN '/unbatched' ELSE '' END
) COLLATE "C", priority, due) WHERE dead::int >= 0"""

QUEUE = """
CREATE OR REPLACE FUNCTION class_queue_blobs(ids uuid[], is_restore boolean) RETURNS void
    LANGUAGE plpgsql
    SET search_path FROM CURRENT
    SET enable_seqscan TO 'off'
    AS $$
BEGIN
    INSERT INTO task AS t (kind, payload, key, priority)
    SELECT 'PlaceBlob', jsonb_strip_nulls(jsonb_build_object('blob_id', b.id, 'bucket', coalesce(
        (SELECT bucket_id FROM pack WHERE id = b.id),
        (SELECT bucket_id FROM object_version WHERE id = (
            SELECT max(version_row_id) FROM blob_user WHERE blob_id = b.id
        ))
    ))), b.id::text, CASE WHEN is_restore THEN -1 ELSE 0 END
    FROM unnest(ids) AS b (id) GROUP BY b.id ORDER BY b.id
    ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE
    SET changed = t.changed + 1, priority = least(t.priority, excluded.priority),
        due = CASE WHEN t.holder IS NULL THEN least(t.due, excluded.due) ELSE t.due END;
END $$
"""

AWAIT = """
CREATE OR REPLACE FUNCTION await_transition() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path FROM CURRENT
    AS $$
BEGIN
    INSERT INTO task (kind, payload, key, due)
    SELECT 'ReportMove', jsonb_build_object('row_id', NEW.id, 'event', 7, 'bucket', NEW.bucket_id), NEW.id || '/7',
        clock_timestamp() + CASE WHEN NEW.size <= 1024 THEN interval '0' ELSE interval '1 hour' END
    FROM tier WHERE name = NEW.storage_class
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END $$
"""


def create_index(_apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    ensure_index(editor, "task_by_subqueue", "task", INDEX)


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("metadata", "0052_packing_indexes")]

    operations = [
        migrations.RunPython(create_index, migrations.RunPython.noop),
        migrations.RunSQL([QUEUE, AWAIT], migrations.RunSQL.noop),
    ]
