"""Adds each store's state (active, leaving or removed), its free space and the time it was last seen working."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0003_task_priority_and_key"),
    ]

    operations = [
        migrations.AddField(
            model_name="store",
            name="last_seen_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="store",
            name="state",
            field=models.CharField(
                choices=[("active", "active"), ("leaving", "leaving"), ("removed", "removed")],
                db_default="active",
                default="active",
                max_length=16,
            ),
        ),
        migrations.AddField(
            model_name="store",
            name="free_bytes",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddConstraint(
            model_name="store",
            constraint=models.CheckConstraint(
                condition=models.Q(("state__in", ["active", "leaving", "removed"])), name="store_state_known"
            ),
        ),
    ]
