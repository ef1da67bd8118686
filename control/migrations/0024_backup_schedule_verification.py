"""Adds periodic verification to backup schedules, and a `paused` flag that a restore sets."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0023_cache_entry"),
    ]

    operations = [
        migrations.AddField(
            model_name="backupschedule",
            name="verify_every_seconds",
            field=models.PositiveIntegerField(db_default=604800, default=604800),
        ),
        migrations.AddField(
            model_name="backupschedule",
            name="verified_at",
            field=models.DateTimeField(null=True),
        ),
        migrations.AddField(
            model_name="backupschedule",
            name="paused",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
