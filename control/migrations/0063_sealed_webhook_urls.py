"""Adds the encrypted URL of a webhook. A job fills it once no node of an earlier release needs the plain one."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0062_encrypted_content"),
    ]

    operations = [
        migrations.AddField(model_name="webhook", name="sealed_url", field=models.BinaryField(null=True)),
        migrations.AddField(
            model_name="webhook",
            name="url_key_id",
            field=models.CharField(db_default="", default="", editable=False, max_length=64),
        ),
    ]
