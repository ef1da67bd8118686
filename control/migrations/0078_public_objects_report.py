"""Lets a region tell the others which of its buckets have objects with a public ACL."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0077_tenant_purges'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucket',
            name='had_public_objects',
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
    ]
