"""Lets a region be promoted."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0071_region_names"),
    ]

    operations = [
        migrations.CreateModel(
            name="Promotion",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("generation", models.BigIntegerField()),
                ("region", models.CharField(db_collation="C", max_length=63)),
                ("database_id", models.UUIDField()),
                ("cluster", models.CharField(blank=True, max_length=32)),
                ("former_cluster", models.CharField(blank=True, max_length=32)),
                ("copy_token", models.UUIDField()),
                ("copied_at", models.DateTimeField()),
                ("key_id", models.TextField(blank=True)),
                ("sealed_url", models.BinaryField(null=True)),
                ("rejoined_at", models.DateTimeField(null=True)),
            ],
            options={"ordering": ["generation"], "default_permissions": ()},
        ),
        migrations.CreateModel(
            name="PromotedRow",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("generation", models.BigIntegerField()),
                ("table_name", models.TextField()),
                ("key", models.JSONField()),
                ("digests", models.JSONField()),
            ],
            options={"default_permissions": ()},
        ),
    ]
