"""Adds the state of the region's copy of the global database. The copy's own tables are created when it is loaded."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0066_split_change_keys"),
    ]

    operations = [
        migrations.CreateModel(
            name="GlobalCopyRow",
            fields=[
                ("id", models.SmallIntegerField(primary_key=True, serialize=False)),
                ("token", models.UUIDField(null=True)),
                ("migrations", models.TextField()),
                ("table_oid", models.BigIntegerField(null=True)),
                ("loaded_at", models.DateTimeField(null=True)),
                ("confirmed_at", models.DateTimeField(null=True)),
                ("expires_at", models.DateTimeField(null=True)),
            ],
            options={"db_table": "global_copy"},
        ),
        migrations.CreateModel(
            name="GlobalCopyChangeRow",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("table_name", models.TextField()),
                ("row_id", models.BigIntegerField(db_index=True, null=True)),
                ("fields", models.JSONField()),
            ],
            options={"db_table": "global_copy_change"},
        ),
    ]
