"""Adds compression. The trigger of packs also tracks the saving, because another trigger would slow every write."""

from importlib import import_module

from django.db import migrations, models

packs = import_module("dataplane.metadata.migrations.0041_packs")


def _weight(row):
    return f"greatest(coalesce({row}.compressed_size, {row}.size), 1024)"


def _saving(row):
    return f"coalesce({row}.size - {row}.compressed_size, 0)"


TRACK = f"""
CREATE OR REPLACE FUNCTION pack_track_version() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF OLD.pack_id IS NOT NULL AND OLD.pack_id IS DISTINCT FROM NEW.pack_id THEN
        INSERT INTO pack_garbage (pack_id, size) VALUES (OLD.pack_id, {_weight("OLD")});
    ELSIF {packs._is_packable("OLD")} THEN
        DELETE FROM staged_version WHERE version_row_id = OLD.id;
    END IF;
    IF {packs._is_packable("NEW")} THEN
        INSERT INTO staged_version (version_row_id, bucket_id, size, is_inline, storage_class)
        SELECT NEW.id, NEW.bucket_id, {_weight("NEW")}, NEW.body IS NOT NULL, coalesce(NEW.storage_class, 'STANDARD')
        FROM pack_state WHERE id = 1
        ON CONFLICT DO NOTHING;
    END IF;
    IF {_saving("NEW")} <> {_saving("OLD")} THEN
        INSERT INTO compression_change (bucket_id, saved_bytes)
        VALUES (coalesce(NEW.bucket_id, OLD.bucket_id), {_saving("NEW")} - {_saving("OLD")});
    END IF;
    RETURN NULL;
END $$ SET search_path FROM CURRENT SET enable_seqscan = off
"""


class Migration(migrations.Migration):
    dependencies = [("metadata", "0043_iceberg")]

    operations = [
        migrations.CreateModel(
            name="CompressionChangeRow",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("bucket_id", models.BigIntegerField()),
                ("saved_bytes", models.BigIntegerField()),
            ],
            options={"db_table": "compression_change"},
        ),
        migrations.CreateModel(
            name="CompressionSavingRow",
            fields=[
                ("bucket_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("saved_bytes", models.BigIntegerField()),
            ],
            options={"db_table": "compression_saving"},
        ),
        migrations.AddField("uploadrow", "requests_sse_s3", models.BooleanField(db_default=False)),
        migrations.AddField("objectversionrow", "compressed_size", models.BigIntegerField(null=True)),
        migrations.AddField("blobrow", "original_size", models.BigIntegerField(null=True)),
        migrations.RunSQL([TRACK], [packs.TRACK]),
    ]
