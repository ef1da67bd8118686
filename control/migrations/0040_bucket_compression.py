"""Adds the compression setting of buckets."""

from django.db import migrations, models

CHOICES = [("default", "Server default"), ("on", "On"), ("off", "Off")]


class Migration(migrations.Migration):
    dependencies = [("control", "0039_must_change_password")]

    operations = [
        migrations.AddField(
            "bucket", "compression", models.CharField(choices=CHOICES, db_default="default", default="default", max_length=7)
        ),
    ]
