"""Adds remote tiers, and the triggers that queue a PlaceBlob task whenever a blob may belong somewhere else."""

import dataplane.metadata.models.fields
import django.db.models.manager
from django.db import migrations, models

_SETTINGS = "SET search_path FROM CURRENT SET enable_seqscan = off"

# A client waits for a restore, so it goes before transitions.
QUEUE = f"""
CREATE FUNCTION class_queue_blobs(ids uuid[], is_restore bool) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO task AS t (kind, payload, key, priority)
    SELECT 'PlaceBlob', jsonb_build_object('blob_id', id), id::text, CASE WHEN is_restore THEN -1 ELSE 0 END
    FROM unnest(ids) AS id GROUP BY id ORDER BY id
    ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE
    SET changed = t.changed + 1, priority = least(t.priority, excluded.priority),
        due = CASE WHEN t.holder IS NULL THEN least(t.due, excluded.due) ELSE t.due END;
END $$ {_SETTINGS}
"""
# A small object moves with a pack of its own class, so it is queued for packing until it is in one.
TRACK_ROW = f"""
CREATE FUNCTION class_track_row(row_id bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    v record;
    ids uuid[];
BEGIN
    SELECT bucket_id, size, compressed_size, blob_id, pack_id, restored_until, body IS NOT NULL AS is_inline,
        coalesce(storage_class, 'STANDARD') AS class
    INTO v FROM object_version WHERE id = row_id FOR SHARE;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    DELETE FROM staged_version WHERE version_row_id = row_id;
    IF v.pack_id IS NOT NULL AND v.class = (SELECT storage_class FROM pack WHERE id = v.pack_id) THEN
        INSERT INTO blob_user (blob_id, version_row_id, part_number)
        SELECT v.pack_id, 0, 0 UNION ALL SELECT v.pack_id, row_id, 0 WHERE v.restored_until > now()
        ON CONFLICT DO NOTHING;
        PERFORM class_queue_blobs(ARRAY[v.pack_id], v.restored_until > now());
        RETURN;
    END IF;
    IF v.size > 1024 AND v.size <= 1048576 AND (v.is_inline OR coalesce(v.blob_id, v.pack_id) IS NOT NULL) THEN
        INSERT INTO staged_version (version_row_id, bucket_id, size, is_inline, storage_class)
        SELECT row_id, v.bucket_id, greatest(coalesce(v.compressed_size, v.size), 1024), v.is_inline, v.class
        FROM pack_state WHERE id = 1
        ON CONFLICT DO NOTHING;
    END IF;
    WITH used AS (
        SELECT v.blob_id, 0 AS number WHERE v.blob_id IS NOT NULL
        UNION ALL SELECT blob_id, number FROM version_part WHERE version_row_id = row_id
    ), hinted AS (
        INSERT INTO blob_user (blob_id, version_row_id, part_number)
        SELECT blob_id, row_id, number FROM used WHERE v.class <> 'STANDARD' ON CONFLICT DO NOTHING
    )
    SELECT array_agg(blob_id) INTO ids FROM used;
    PERFORM class_queue_blobs(ids, v.restored_until > now());
END $$ {_SETTINGS}
"""
TRACK = f"""
CREATE FUNCTION class_track() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_TABLE_NAME = 'blob' THEN
        PERFORM class_queue_blobs(ARRAY[OLD.id], false);
    ELSE
        PERFORM class_track_row(NEW.id);
    END IF;
    RETURN NULL;
END $$ {_SETTINGS}
"""
# The triggers run at commit, when a version has its parts. They never fire for data that has always been STANDARD.
TRIGGERS = [
    f"CREATE CONSTRAINT TRIGGER class_{name} AFTER {event} INITIALLY DEFERRED FOR EACH ROW "
    f"WHEN ({storage_class} IS NOT NULL) EXECUTE FUNCTION class_track()"
    for name, event, storage_class in (
        ("insert", "INSERT ON object_version", "NEW.storage_class"),
        (
            "update",
            "UPDATE OF id, blob_id, pack_id, storage_class, restored_until ON object_version",
            "coalesce(NEW.storage_class, OLD.storage_class)",
        ),
        ("blob", "DELETE OR UPDATE OF refs, coded_as ON blob", "OLD.storage_class"),
    )
]


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0044_compression'),
    ]

    operations = [
        migrations.CreateModel(
            name='BlobUserRow',
            fields=[
                ('pk', models.CompositePrimaryKey('blob_id', 'version_row_id', 'part_number', blank=True, editable=False, primary_key=True, serialize=False)),
                ('blob_id', models.UUIDField()),
                ('version_row_id', models.BigIntegerField()),
                ('part_number', models.SmallIntegerField()),
            ],
            options={
                'db_table': 'blob_user',
            },
        ),
        migrations.AlterModelManagers(
            name='loglinerow',
            managers=[
                ('with_denials', django.db.models.manager.Manager()),
            ],
        ),
        migrations.AddField(
            model_name='blobrow',
            name='storage_class',
            field=models.TextField(null=True),
        ),
        migrations.AddField(
            model_name='blobrow',
            name='tier_copy_id',
            field=models.UUIDField(null=True),
        ),
        migrations.AddField(
            model_name='blobrow',
            name='tier_id',
            field=models.BigIntegerField(null=True),
        ),
        migrations.CreateModel(
            name='TierCopyRow',
            fields=[
                ('id', models.UUIDField(primary_key=True, serialize=False)),
                ('blob_id', models.UUIDField()),
                ('tier_id', models.BigIntegerField()),
                ('size', models.BigIntegerField()),
                ('versions', models.IntegerField(db_default=0)),
                ('is_released', models.BooleanField(db_default=False)),
                ('is_missing', models.BooleanField(db_default=False)),
            ],
            options={
                'db_table': 'tier_copy',
                'indexes': [models.Index(fields=['blob_id'], name='tier_copy_by_blob'), models.Index(condition=models.Q(('is_missing', True)), fields=['tier_id'], name='tier_copy_missing')],
            },
        ),
        migrations.CreateModel(
            name='TierRow',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('name', models.CharField(max_length=63)),
                ('url', models.CharField(max_length=2048, verbose_name='URL')),
                ('region', models.CharField(max_length=63)),
                ('bucket', models.CharField(max_length=255)),
                ('prefix', models.CharField(blank=True, max_length=512)),
                ('remote_class', models.CharField(blank=True, max_length=63)),
                ('access_key', models.CharField(max_length=256)),
                ('sealed_secret', models.BinaryField()),
                ('key_id', models.CharField(editable=False, max_length=64)),
                ('minio_type', models.CharField(default='s3', editable=False, max_length=8)),
                ('paused', models.BooleanField(default=False)),
                ('revision', models.BigIntegerField(default=1, editable=False)),
                ('problem', models.TextField(default='', editable=False)),
                ('created_at', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp(), editable=False)),
            ],
            options={
                'verbose_name': 'tier',
                'db_table': 'tier',
                'ordering': ['name'],
                'constraints': [models.UniqueConstraint(fields=('name',), name='tier_name_unique')],
            },
        ),
        migrations.RunSQL(
            [QUEUE, TRACK_ROW, TRACK, *TRIGGERS], "DROP FUNCTION class_track, class_track_row, class_queue_blobs CASCADE"
        ),
    ]
