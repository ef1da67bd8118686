"""Adds the tables in which `anvil import` keeps its record."""

import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0046_overview_status'),
    ]

    operations = [
        migrations.CreateModel(
            name='ImportRecord',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('source', models.CharField(db_collation='C', max_length=512)),
                ('size_bytes', models.BigIntegerField(default=0)),
                ('is_finished', models.BooleanField(default=True)),
                ('gaps', models.BigIntegerField(default=0)),
                ('gaps_digest', models.CharField(default='', max_length=255)),
                ('accepted_digest', models.CharField(default='', max_length=255)),
                ('tenant', models.ForeignKey(db_constraint=False, on_delete=django.db.models.deletion.CASCADE, related_name='imports', to='control.tenant')),
            ],
        ),
        migrations.CreateModel(
            name='ImportEntry',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('journal', models.CharField(db_collation='C', max_length=255)),
                ('key', models.CharField(db_collation='C', max_length=255)),
                ('value', models.TextField()),
                ('record', models.ForeignKey(db_index=False, on_delete=django.db.models.deletion.CASCADE, related_name='entries', to='control.importrecord')),
            ],
        ),
        migrations.AddConstraint(
            model_name='importrecord',
            constraint=models.UniqueConstraint(fields=('tenant', 'source'), name='import_record_source_unique'),
        ),
        migrations.AddConstraint(
            model_name='importentry',
            constraint=models.UniqueConstraint(fields=('record', 'journal', 'key'), name='import_entry_key_unique'),
        ),
    ]
