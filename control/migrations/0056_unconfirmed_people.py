"""Records since when an identity provider has given no definite answer about a person."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0055_convert_audit_trail'),
    ]

    operations = [
        migrations.AddField(
            model_name='externalidentity',
            name='unconfirmed_since',
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
