"""Stores whether a bucket is public, and when a region was last backed up."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0045_applied_files"),
    ]

    operations = [
        migrations.AddField(
            model_name="bucket",
            name="assessed_generation",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="bucket",
            name="assessed_public",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="region",
            name="backed_up_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
