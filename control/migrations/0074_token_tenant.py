"""Binds a tenant admin's REST token to the tenant."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0073_standbys'),
    ]

    operations = [
        migrations.AddField(
            model_name='resttoken',
            name='tenant_id',
            field=models.BigIntegerField(blank=True, null=True),
        ),
    ]
