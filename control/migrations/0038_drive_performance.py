"""Adds the latency, utilization and error count of each store."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0037_refuse_old_nodes'),
    ]

    operations = [
        migrations.AddField(
            model_name='store',
            name='io_errors',
            field=models.BigIntegerField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name='store',
            name='is_slow',
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name='store',
            name='read_latency_seconds',
            field=models.FloatField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name='store',
            name='utilization',
            field=models.FloatField(editable=False, null=True),
        ),
    ]
