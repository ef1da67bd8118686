"""Counts the failed attempts of a backup schedule, which lengthen the delay before the next one."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0041_drive_types'),
    ]

    operations = [
        migrations.AddField(
            model_name='backupschedule',
            name='failures',
            field=models.PositiveIntegerField(db_default=0, default=0),
        ),
    ]
