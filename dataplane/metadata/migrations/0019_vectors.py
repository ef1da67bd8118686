import dataplane.metadata.models.fields
import django.db.models.deletion
from django.db import migrations, models

# Vector searches need pgvector. If the database role may not create the extension, an administrator must do so.
EXTENSION = """
    DO $$
    BEGIN
        CREATE EXTENSION IF NOT EXISTS vector;
    EXCEPTION WHEN OTHERS THEN
        RAISE NOTICE 'pgvector: %', SQLERRM;
    END $$
"""
STORAGE = "ALTER TABLE vector_item ALTER COLUMN embedding SET STORAGE EXTERNAL"
FILTERS = "CREATE INDEX vector_item_metadata ON vector_item USING gin (metadata jsonb_path_ops)"


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0018_put_token_key"),
    ]

    operations = [
        migrations.CreateModel(
            name="VectorItemRow",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "index_id", "key", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("index_id", models.BigIntegerField()),
                ("key", dataplane.metadata.models.fields.KeyField()),
                ("embedding", dataplane.metadata.models.fields.RealArrayField()),
                ("metadata", models.JSONField()),
                ("hidden", models.JSONField(null=True)),
            ],
            options={
                "db_table": "vector_item",
            },
        ),
        migrations.CreateModel(
            name="VectorBucketRow",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("tenant_id", models.BigIntegerField()),
                ("created", models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ("name", dataplane.metadata.models.fields.KeyField()),
                ("index_mode", models.TextField(db_default="CLASSIC")),
                ("tags", models.JSONField(db_default={})),
                ("policy", models.TextField(null=True)),
            ],
            options={
                "db_table": "vector_bucket",
                "constraints": [models.UniqueConstraint(fields=("tenant_id", "name"), name="vector_bucket_name")],
            },
        ),
        migrations.CreateModel(
            name="VectorIndexRow",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("created", models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ("dimension", models.IntegerField()),
                ("has_graph", models.BooleanField(db_default=False)),
                ("name", dataplane.metadata.models.fields.KeyField()),
                ("metric", models.TextField()),
                ("mode", models.TextField()),
                ("hidden_keys", models.JSONField()),
                ("tags", models.JSONField(db_default={})),
                (
                    "bucket",
                    models.ForeignKey(
                        db_index=False,
                        null=True,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        to="metadata.vectorbucketrow",
                    ),
                ),
            ],
            options={
                "db_table": "vector_index",
                "constraints": [models.UniqueConstraint(fields=("bucket", "name"), name="vector_index_name")],
            },
        ),
        migrations.RunSQL(STORAGE, migrations.RunSQL.noop),
        migrations.RunSQL(FILTERS, migrations.RunSQL.noop),
        migrations.RunSQL(EXTENSION, migrations.RunSQL.noop),
    ]
