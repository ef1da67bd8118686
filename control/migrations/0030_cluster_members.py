"""Adds the members and join tokens of a cluster that manages its own database."""

import django.db.models.deletion
from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0029_webhook_credential"),
    ]

    operations = [
        migrations.CreateModel(
            name="ClusterMember",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("name", models.CharField(db_collation="C", max_length=63)),
                ("address", models.CharField(max_length=253)),
                ("port", models.PositiveIntegerField()),
                ("role", models.CharField(choices=[("database", "Database"), ("storage", "Storage")], max_length=16)),
                ("public_key", models.CharField(blank=True, max_length=64)),
                ("node_id", models.CharField(blank=True, db_collation="C", max_length=64)),
                ("created_at", models.DateTimeField(db_default=Now(), editable=False)),
                ("removed_at", models.DateTimeField(blank=True, null=True)),
            ],
            options={
                "ordering": ["id"],
                "default_permissions": (),
                "constraints": [models.UniqueConstraint(fields=("name",), name="cluster_member_name_unique")],
            },
        ),
        migrations.CreateModel(
            name="ClusterToken",
            fields=[
                ("digest", models.CharField(db_collation="C", max_length=64, primary_key=True, serialize=False)),
                ("expires_at", models.DateTimeField()),
                (
                    "used_by",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="control.clustermember",
                    ),
                ),
            ],
            options={"default_permissions": ()},
        ),
    ]
