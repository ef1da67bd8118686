"""Calls stores drives in the console."""

from django.db import migrations


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0042_backup_failures'),
    ]

    operations = [
        migrations.AlterModelOptions(
            name='store',
            options={'ordering': ['region', 'number'], 'verbose_name': 'drive'},
        ),
    ]
