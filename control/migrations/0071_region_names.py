"""Lets a region be renamed."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0070_region_tokens"),
    ]

    operations = [
        migrations.AddField(
            model_name="region",
            name="former_names",
            field=models.JSONField(db_default=[], default=list, editable=False),
        ),
        migrations.AddField(
            model_name="region", name="renaming_until", field=models.DateTimeField(editable=False, null=True)
        ),
        migrations.AddField(
            model_name="region",
            name="paused_nodes",
            field=models.JSONField(db_default=[], default=list, editable=False),
        ),
    ]
