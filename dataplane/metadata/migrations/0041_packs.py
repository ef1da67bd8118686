"""Adds packs. Triggers track what is to be packed and what has left a pack, so that no write path can forget to."""

import dataplane.metadata.models.fields
import django.db.models.expressions
from django.db import migrations, models


def _is_packable(row):
    return f"{row}.size > 1024 AND {row}.size <= 1048576 AND ({row}.body IS NOT NULL OR {row}.blob_id IS NOT NULL)"


# The queue is often empty, and a plan made at such a time must not scan it later.
TRACK = f"""
CREATE OR REPLACE FUNCTION pack_track_version() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF OLD.pack_id IS NOT NULL AND OLD.pack_id IS DISTINCT FROM NEW.pack_id THEN
        INSERT INTO pack_garbage (pack_id, size) VALUES (OLD.pack_id, OLD.size);
    ELSIF {_is_packable("OLD")} THEN
        DELETE FROM staged_version WHERE version_row_id = OLD.id;
    END IF;
    IF {_is_packable("NEW")} THEN
        INSERT INTO staged_version (version_row_id, bucket_id, size, is_inline, storage_class)
        SELECT NEW.id, NEW.bucket_id, NEW.size, NEW.body IS NOT NULL, coalesce(NEW.storage_class, 'STANDARD')
        FROM pack_state WHERE id = 1
        ON CONFLICT DO NOTHING;
    END IF;
    RETURN NULL;
END $$ SET search_path FROM CURRENT SET enable_seqscan = off
"""
# PostgreSQL prepares these conditions for every statement, so they test only the size.
TRIGGERS = [
    f"CREATE TRIGGER pack_{name} AFTER {event} ON object_version FOR EACH ROW WHEN ({condition}) "
    "EXECUTE FUNCTION pack_track_version()"
    for name, event, condition in (
        ("insert", "INSERT", "NEW.size > 1024"),
        ("update", "UPDATE OF id, body, blob_id, pack_id", "OLD.size > 1024 OR NEW.size > 1024"),
        ("delete", "DELETE", "OLD.size > 1024"),
    )
]
# Every staged body passes through the TOAST table, so its vacuum has to keep up with the clients. Every move
# also leaves a dead row, whose space new rows should reuse soon. By default, vacuum skips the index if few pages have
# dead rows, and their remains at the end of the TOAST table then prevent it from shrinking.
VACUUM = """
ALTER TABLE object_version SET (
    autovacuum_vacuum_scale_factor = 0.05,
    toast.autovacuum_vacuum_scale_factor = 0.05,
    toast.autovacuum_vacuum_cost_limit = 2000,
    toast.vacuum_index_cleanup = on
)
"""


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0040_journal_details'),
    ]

    operations = [
        migrations.CreateModel(
            name='PackGarbageRow',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('size', models.BigIntegerField()),
                ('pack_id', models.UUIDField()),
            ],
            options={
                'db_table': 'pack_garbage',
            },
        ),
        migrations.CreateModel(
            name='PackStateRow',
            fields=[
                ('id', models.SmallIntegerField(primary_key=True, serialize=False)),
                ('started', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ('backfill_below', models.BigIntegerField(db_default=9223372036854775807)),
                ('slowed_buckets', models.JSONField(null=True)),
            ],
            options={
                'db_table': 'pack_state',
            },
        ),
        migrations.AddField(
            model_name='objectversionrow',
            name='original_blob_id',
            field=models.UUIDField(null=True),
        ),
        migrations.AddField(
            model_name='objectversionrow',
            name='pack_checksum',
            field=models.BigIntegerField(null=True),
        ),
        migrations.AddField(
            model_name='objectversionrow',
            name='pack_id',
            field=models.UUIDField(null=True),
        ),
        migrations.AddField(
            model_name='objectversionrow',
            name='pack_offset',
            field=models.IntegerField(null=True),
        ),
        migrations.CreateModel(
            name='PackRow',
            fields=[
                ('id', models.UUIDField(primary_key=True, serialize=False)),
                ('bucket_id', models.BigIntegerField()),
                ('size', models.BigIntegerField()),
                ('live_bytes', models.BigIntegerField(db_default=0)),
                ('idle_since', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ('storage_class', models.TextField()),
            ],
            options={
                'db_table': 'pack',
                'indexes': [models.Index(condition=models.Q(('live_bytes__lt', django.db.models.expressions.CombinedExpression(django.db.models.expressions.CombinedExpression(models.F('size'), '*', models.Value(70)), '/', models.Value(100)))), fields=['idle_since'], name='pack_sparse'), models.Index(condition=models.Q(('live_bytes__lt', models.F('size'))), fields=['idle_since'], name='pack_with_garbage'), models.Index(condition=models.Q(('size__lt', 4194304)), fields=['bucket_id', 'storage_class'], name='pack_small')],
            },
        ),
        migrations.CreateModel(
            name='RetiredBlobsRow',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('retired', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ('first_created', models.DateTimeField()),
                ('size', models.BigIntegerField()),
                ('blob_ids', dataplane.metadata.models.fields.UuidArrayField()),
            ],
            options={
                'db_table': 'retired_blobs',
                'indexes': [models.Index(fields=['retired'], name='retired_blobs_by_time'), models.Index(fields=['first_created'], name='retired_blobs_by_creation')],
            },
        ),
        migrations.CreateModel(
            name='StagedVersionRow',
            fields=[
                ('version_row_id', models.BigIntegerField(primary_key=True, serialize=False)),
                ('bucket_id', models.BigIntegerField()),
                ('since', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ('size', models.IntegerField()),
                ('is_inline', models.BooleanField()),
                ('storage_class', models.TextField()),
            ],
            options={
                'db_table': 'staged_version',
                'indexes': [models.Index(fields=['is_inline', 'since'], name='staged_version_by_age')],
            },
        ),
        migrations.RunSQL([TRACK, *TRIGGERS, VACUUM], "DROP FUNCTION pack_track_version() CASCADE"),
    ]
