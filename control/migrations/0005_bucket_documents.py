"""Creates the table of bucket configuration documents, such as policies, CORS rules and tags."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0004_store_life"),
    ]

    operations = [
        migrations.CreateModel(
            name="BucketDocument",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("kind", models.CharField(max_length=64)),
                ("name", models.CharField(blank=True, default="", max_length=64)),
                ("text", models.TextField()),
                (
                    "changed_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                (
                    "bucket",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="documents", to="control.bucket"
                    ),
                ),
            ],
            options={
                "ordering": ["bucket", "kind", "name"],
                "constraints": [models.UniqueConstraint(fields=("bucket", "kind", "name"), name="bucket_document_unique")],
            },
        ),
    ]
