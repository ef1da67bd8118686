"""Adds the outcome of the latest delivery to webhooks and remotes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0065_pending_rewrites"),
    ]

    operations = [
        migrations.AddField(model_name=model, name=name, field=field)
        for model in ("remote", "webhook")
        for name, field in (
            ("is_failing", models.BooleanField(editable=False, null=True)),
            ("last_error", models.TextField(db_default="", default="", editable=False)),
            ("last_error_at", models.DateTimeField(editable=False, null=True)),
        )
    ] + [migrations.AddField("remote", "failing_bucket", models.TextField(db_default="", default="", editable=False))]
