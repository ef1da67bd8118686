"""Records the deleted names that other regions must still remove from the policies of their vector buckets."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0064_minimum_version"),
    ]

    operations = [
        migrations.CreateModel(
            name="PendingRewrite",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("tenant_id", models.BigIntegerField()),
                ("region", models.TextField(db_collation="C")),
                ("kind", models.TextField()),
                ("name", models.TextField(db_collation="C")),
            ],
            options={
                "default_permissions": (),
                "constraints": [
                    models.UniqueConstraint(fields=("tenant_id", "region", "kind", "name"), name="pending_rewrite_unique")
                ],
            },
        ),
    ]
