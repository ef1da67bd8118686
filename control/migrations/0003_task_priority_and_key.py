"""Adds a priority and a deduplication key to tasks."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0002_tasks_and_leases'),
    ]

    operations = [
        migrations.RemoveIndex(model_name='task', name='task_due'),
        migrations.AddField(model_name='task', name='key', field=models.TextField(null=True)),
        migrations.AddField(model_name='task', name='changed', field=models.IntegerField(db_default=0)),
        migrations.AddField(model_name='task', name='forgiven', field=models.IntegerField(db_default=0)),
        migrations.AddField(model_name='task', name='priority', field=models.SmallIntegerField(db_default=0)),
        migrations.AddIndex(
            model_name='task',
            index=models.Index(condition=models.Q(('dead', False)), fields=['kind', 'priority', 'due'], name='task_next'),
        ),
        migrations.AddIndex(
            model_name='task',
            index=models.Index(condition=models.Q(('dead', False), ('holder__isnull', False)), fields=['kind', 'due'], name='task_held'),
        ),
        migrations.AddConstraint(
            model_name='task',
            constraint=models.UniqueConstraint(condition=models.Q(('dead', False), ('key__isnull', False)), fields=('kind', 'key'), name='task_key'),
        ),
    ]
