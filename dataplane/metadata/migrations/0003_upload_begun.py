"""Indexes incomplete multipart uploads by creation time."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0002_task_priority_and_key'),
    ]

    operations = [
        migrations.AddIndex(
            model_name='uploadrow',
            index=models.Index(condition=models.Q(('completed', None)), fields=['created', 'id'], name='upload_begun'),
        ),
    ]
