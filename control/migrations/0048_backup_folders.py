"""Adds the table of the folders that backups have gone to."""

import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0047_import_records'),
    ]

    operations = [
        migrations.CreateModel(
            name='BackupFolder',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('region', models.CharField(max_length=63)),
                ('path', models.TextField(db_collation='C')),
                ('mount_point', models.TextField(blank=True)),
                ('last_backup', models.CharField(blank=True, max_length=32)),
                ('used_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
            ],
            options={
                'constraints': [models.UniqueConstraint(fields=('region', 'path'), name='backup_folder_path_unique')],
            },
        ),
    ]
