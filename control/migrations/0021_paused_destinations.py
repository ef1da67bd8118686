"""Adds a `paused` flag to replication remotes and webhooks."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0020_store_faults"),
    ]

    operations = [
        migrations.AddField(
            model_name="remote",
            name="paused",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="webhook",
            name="paused",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
