from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0032_personaldb_held_bytes'),
    ]

    operations = [
        migrations.AddField(
            model_name='personaldbgrouprow',
            name='projected_readers',
            field=models.TextField(null=True),
        ),
    ]
