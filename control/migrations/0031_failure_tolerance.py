"""Adds the failure tolerance of a region and the physical disk of a store."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0030_cluster_members'),
    ]

    operations = [
        migrations.AddField(
            model_name='region',
            name='tolerated_drives',
            field=models.SmallIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name='region',
            name='tolerated_nodes',
            field=models.SmallIntegerField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name='store',
            name='disk',
            field=models.TextField(db_default='', default='', editable=False),
        ),
    ]
