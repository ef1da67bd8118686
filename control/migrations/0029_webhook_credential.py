"""Adds the encrypted token or password that a node presents to a webhook or message broker."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0028_service_accounts"),
    ]

    operations = [
        migrations.AddField(
            model_name="webhook",
            name="sealed_credential",
            field=models.BinaryField(null=True),
        ),
        migrations.AddField(
            model_name="webhook",
            name="credential_key_id",
            field=models.CharField(db_default="", default="", editable=False, max_length=64),
        ),
    ]
