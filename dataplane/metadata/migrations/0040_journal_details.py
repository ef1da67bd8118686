"""Adds the details that event notifications need to the journal."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0039_count_vectors"),
    ]

    operations = [
        migrations.AddField(model_name="journalrow", name="details", field=models.JSONField(null=True)),
    ]
