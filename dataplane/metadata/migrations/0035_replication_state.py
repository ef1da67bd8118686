from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0034_personaldb_projection_mandate'),
    ]

    operations = [
        migrations.AddField(
            model_name='objectversionrow',
            name='replication_state',
            field=models.JSONField(null=True),
        ),
    ]
