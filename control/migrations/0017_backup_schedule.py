"""Creates the table of each region's backup schedules."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0016_relation_facts"),
    ]

    operations = [
        migrations.CreateModel(
            name="BackupSchedule",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("place", models.CharField(db_collation="C", max_length=2000)),
                ("node_id", models.CharField(blank=True, max_length=64)),
                ("bucket", models.CharField(blank=True, max_length=255)),
                ("folder", models.CharField(blank=True, max_length=1024)),
                ("endpoint_url", models.CharField(blank=True, max_length=2000)),
                ("endpoint_region", models.CharField(blank=True, max_length=63)),
                ("access_key", models.CharField(blank=True, max_length=256)),
                ("sealed_secret", models.BinaryField(editable=False, null=True)),
                ("key_id", models.CharField(blank=True, editable=False, max_length=64)),
                ("every_seconds", models.PositiveIntegerField()),
                ("keep", models.PositiveIntegerField()),
                ("due_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("last_backup", models.CharField(blank=True, max_length=32)),
                ("last_error", models.CharField(blank=True, max_length=1000)),
                (
                    "region",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="backup_schedules",
                        to="control.region",
                    ),
                ),
            ],
            options={
                "ordering": ["id"],
                "constraints": [
                    models.UniqueConstraint(fields=("region", "place"), name="backup_schedule_place_unique")
                ],
            },
        ),
    ]
