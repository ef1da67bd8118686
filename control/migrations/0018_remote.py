"""Creates the table of remotes, which are external S3 endpoints that buckets can be replicated to."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0017_backup_schedule"),
    ]

    operations = [
        migrations.CreateModel(
            name="Remote",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("name", models.CharField(db_collation="C", max_length=63)),
                ("url", models.CharField(max_length=2000)),
                ("region", models.CharField(max_length=63)),
                ("access_key", models.CharField(max_length=256)),
                ("sealed_secret", models.BinaryField()),
                ("key_id", models.CharField(editable=False, max_length=64)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                (
                    "tenant",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="remotes", to="control.tenant"
                    ),
                ),
            ],
            options={
                "ordering": ["tenant", "name"],
                "constraints": [models.UniqueConstraint(fields=("tenant", "name"), name="remote_tenant_name_unique")],
            },
        ),
    ]
