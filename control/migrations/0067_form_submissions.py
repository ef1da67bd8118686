"""Adds the table that lets the console process each submission of a form once."""

import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ("control", "0066_delivery_state"),
    ]

    operations = [
        migrations.CreateModel(
            name='FormSubmission',
            fields=[
                ('digest', models.CharField(max_length=64, primary_key=True, serialize=False)),
                ('updated_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), db_index=True)),
                ('is_finished', models.BooleanField(db_default=False)),
                ('sealed_result', models.BinaryField(null=True)),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(condition=models.Q(('sealed_result__isnull', False)), fields=['updated_at'], name='form_results')],
            },
        ),
    ]
