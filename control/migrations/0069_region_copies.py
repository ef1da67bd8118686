"""Queues the changes of the global database for the regions' copies. A region installs the triggers with its copy."""

from django.db import migrations, models

FUNCTION = """
CREATE FUNCTION control_queue_change() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO control_queuedchange (database_id, table_name, key)
    SELECT DISTINCT database_id, TG_TABLE_NAME,
        (SELECT jsonb_object_agg(name, state -> name) FROM unnest(TG_ARGV) AS name)
    FROM control_regioncopy, unnest(ARRAY[to_jsonb(OLD), to_jsonb(NEW)]) AS state
    WHERE expires_at > now() - interval '1 hour' AND (state IS NOT NULL OR TG_OP = 'TRUNCATE');
    RETURN NULL;
END $$ SET search_path FROM CURRENT
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0068_former_regions"),
    ]

    operations = [
        migrations.CreateModel(
            name="RegionCopy",
            fields=[
                ("database_id", models.UUIDField(primary_key=True, serialize=False)),
                ("region", models.CharField(db_collation="C", max_length=63)),
                ("token", models.UUIDField()),
                ("next_token", models.UUIDField()),
                ("confirmed_at", models.DateTimeField()),
                ("expires_at", models.DateTimeField()),
            ],
            options={"default_permissions": ()},
        ),
        migrations.CreateModel(
            name="QueuedChange",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("database_id", models.UUIDField(db_index=True)),
                ("table_name", models.TextField()),
                ("key", models.JSONField(null=True)),
            ],
            options={"default_permissions": ()},
        ),
        migrations.RunSQL([FUNCTION], "DROP FUNCTION control_queue_change CASCADE"),
    ]
