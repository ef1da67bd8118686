"""Adds the state of a rotation of the cluster secret."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0032_member_certificates'),
    ]

    operations = [
        migrations.CreateModel(
            name='SecretRotation',
            fields=[
                ('id', models.SmallIntegerField(default=1, primary_key=True, serialize=False)),
                ('version', models.BigIntegerField(default=0)),
                ('is_finished', models.BooleanField(default=True)),
                ('removed_members', models.JSONField(default=list)),
                ('sealed_version', models.BigIntegerField(default=0)),
                ('sealed_secrets', models.BinaryField()),
                ('key_id', models.TextField()),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.AddField(
            model_name='clustermember',
            name='secret_version',
            field=models.BigIntegerField(blank=True, null=True),
        ),
    ]
