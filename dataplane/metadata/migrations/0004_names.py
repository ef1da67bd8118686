"""Sets the display names of tasks and leases in the console. The database schema does not change."""

from django.db import migrations


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0003_upload_begun'),
    ]

    operations = [
        migrations.AlterModelOptions(name='leaserow', options={'verbose_name': 'lease'}),
        migrations.AlterModelOptions(name='taskrow', options={'verbose_name': 'task'}),
    ]
