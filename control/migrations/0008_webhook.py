"""Creates the webhook table, and indexes bucket configuration documents by kind."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0007_encryption_keys"),
    ]

    operations = [
        migrations.CreateModel(
            name="Webhook",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("name", models.CharField(db_collation="C", max_length=63)),
                ("url", models.CharField(max_length=2000)),
                ("sealed_secret", models.BinaryField()),
                ("key_id", models.CharField(editable=False, max_length=64)),
                ("enabled", models.BooleanField(default=True)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="webhooks", to="control.tenant"
                    ),
                ),
            ],
            options={
                "ordering": ["tenant", "name"],
                "constraints": [
                    models.UniqueConstraint(fields=("tenant", "name"), name="webhook_tenant_name_unique")
                ],
            },
        ),
        migrations.AddIndex(
            model_name="bucketdocument",
            index=models.Index(fields=["kind", "bucket"], name="bucket_document_kind"),
        ),
    ]
