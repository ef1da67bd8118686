"""Adds the drive type of a store."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0040_bucket_compression'),
    ]

    operations = [
        migrations.AddField(
            model_name='store',
            name='detected_type',
            field=models.CharField(db_default='', default='', editable=False, max_length=8),
        ),
        migrations.AddField(
            model_name='store',
            name='fixed_type',
            field=models.CharField(blank=True, choices=[('ssd', 'SSD'), ('hdd', 'HDD')], db_default='', default='', max_length=8),
        ),
    ]
