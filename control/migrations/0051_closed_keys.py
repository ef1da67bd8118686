"""Records which regions have found that no object needs an encryption key."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0050_lasting_ids'),
    ]

    operations = [
        migrations.AddField(
            model_name='encryptionkey',
            name='released_in',
            field=models.JSONField(editable=False, null=True),
        ),
    ]
