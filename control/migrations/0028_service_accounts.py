"""Adds service accounts, and the original text of policies that were written for MinIO.

Older versions would ignore a service account's policy and expiry. Its `key_id` therefore names no server key, so they
cannot read its secret, and the constraint stops them from replacing the secret with one that they can read.
"""

from django.db import migrations, models


def text():
    return models.TextField(blank=True, db_default="", default="", editable=False)


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0027_vault_keys"),
    ]

    operations = [
        migrations.AddField("credential", "service_account", models.BooleanField(db_default=False, default=False, editable=False)),
        migrations.AddField("credential", "service_key_id", text()),
        migrations.AddField("credential", "name", text()),
        migrations.AddField("credential", "description", text()),
        migrations.AddField("credential", "policy", text()),
        migrations.AddField("credential", "minio_policy", text()),
        migrations.AddField("credential", "expires_at", models.DateTimeField(blank=True, editable=False, null=True)),
        migrations.AddField("iampolicyversion", "minio_text", text()),
        migrations.AddConstraint(
            model_name="credential",
            constraint=models.CheckConstraint(
                condition=(
                    models.Q(service_account=True, key_id="(upgrade this node)")
                    | models.Q(service_account=False, policy="", expires_at__isnull=True)
                ),
                name="credential_service_account_marks_key_id",
            ),
        ),
    ]
