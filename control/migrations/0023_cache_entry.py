"""Creates the cache table that all workers share to limit failed sign-ins."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0022_logging_targets"),
    ]

    operations = [
        migrations.CreateModel(
            name="CacheEntry",
            fields=[
                ("cache_key", models.CharField(max_length=255, primary_key=True, serialize=False)),
                ("value", models.TextField()),
                ("expires", models.DateTimeField(db_index=True)),
            ],
            options={
                "default_permissions": (),
            },
        ),
    ]
