"""Adds the names of deleted tenants, apps, roles and buckets, and the time at which a relationship was written."""

import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ("control", "0057_timeline"),
    ]

    operations = [
        migrations.CreateModel(
            name="DeletedName",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("tenant", models.TextField(db_collation="C")),
                ("kind", models.TextField()),
                ("name", models.TextField(db_collation="C")),
                ("deleted_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("in_policies", models.BooleanField(db_default=True)),
            ],
            options={
                "constraints": [models.UniqueConstraint(fields=("tenant", "kind", "name"), name="deleted_name_unique")],
            },
        ),
        migrations.AddField(model_name="relation", name="written", field=models.DateTimeField(null=True)),
    ]
