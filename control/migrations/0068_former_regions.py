"""Remembers the regions that were deleted while they had nodes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0067_form_submissions"),
    ]

    operations = [
        migrations.CreateModel(
            name="FormerRegion",
            fields=[
                ("name", models.CharField(db_collation="C", max_length=63, primary_key=True, serialize=False)),
                ("database_id", models.UUIDField(null=True)),
                ("tolerated_nodes", models.SmallIntegerField(null=True)),
                ("tolerated_drives", models.SmallIntegerField()),
                ("has_encrypted_content", models.BooleanField()),
                ("deleted_at", models.DateTimeField()),
            ],
            options={"default_permissions": ()},
        ),
    ]
