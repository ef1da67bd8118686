"""Adds default retention to buckets, and makes `legal_hold` nullable to distinguish "never set" from OFF.

No legal hold could be set before this migration, so the column is dropped and added again, which rewrites no rows.
"""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0004_names'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucketstaterow',
            name='default_lock_days',
            field=models.IntegerField(null=True),
        ),
        migrations.AddField(
            model_name='bucketstaterow',
            name='default_lock_mode',
            field=models.TextField(null=True),
        ),
        migrations.AddField(
            model_name='bucketstaterow',
            name='default_lock_years',
            field=models.IntegerField(null=True),
        ),
        migrations.RemoveField(model_name='objectversionrow', name='legal_hold'),
        migrations.AddField(
            model_name='objectversionrow',
            name='legal_hold',
            field=models.BooleanField(null=True),
        ),
        migrations.RemoveField(model_name='uploadrow', name='legal_hold'),
        migrations.AddField(
            model_name='uploadrow',
            name='legal_hold',
            field=models.BooleanField(null=True),
        ),
    ]
