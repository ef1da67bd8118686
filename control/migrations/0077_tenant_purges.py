"""Lets a command order the purge of a tenant in all regions, and tells it which regions have vector buckets."""

import uuid

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0076_usage"),
    ]

    operations = [
        migrations.AddField(
            model_name="region",
            name="vector_tenants",
            field=models.JSONField(db_default=[], default=list, editable=False),
        ),
        migrations.CreateModel(
            name="TenantPurge",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, primary_key=True, serialize=False)),
                ("tenant_id", models.BigIntegerField()),
                (
                    "phase",
                    models.TextField(choices=[("survey", "Survey"), ("check", "Check"), ("deleting", "Deleting")]),
                ),
                ("expires_at", models.DateTimeField(null=True)),
                ("actor", models.TextField()),
                ("reason", models.TextField()),
                ("request_id", models.TextField()),
                ("accounts", models.JSONField(default=dict)),
                ("reports", models.JSONField(default=dict)),
            ],
            options={"default_permissions": ()},
        ),
    ]
