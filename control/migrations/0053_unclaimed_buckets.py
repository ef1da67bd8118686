"""Lets a region announce that it holds buckets which the global database lacks."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0052_event_targets'),
    ]

    operations = [
        migrations.AddField(
            model_name='region',
            name='has_unclaimed_buckets',
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
    ]
