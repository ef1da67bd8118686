"""Records the regional database that a region uses."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0048_backup_folders"),
    ]

    operations = [
        migrations.AddField(
            model_name="region",
            name="database_id",
            field=models.UUIDField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="region",
            name="database_since",
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
