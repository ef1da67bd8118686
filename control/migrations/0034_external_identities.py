"""Adds the state for revoking a person's sessions and for checking them against their provider."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0033_secret_rotation'),
    ]

    operations = [
        migrations.AddField(
            model_name='adminuser',
            name='generation',
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name='adminuser',
            name='suspended',
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.CreateModel(
            name='ExternalIdentity',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('digest', models.CharField(db_collation='C', editable=False, max_length=32)),
                ('issuer', models.TextField(editable=False)),
                ('subject', models.TextField(editable=False)),
                ('generation', models.BigIntegerField(default=0, editable=False)),
                ('ldap_role', models.TextField(default='', editable=False)),
                ('key_id', models.TextField(default='', editable=False)),
                ('sealed_grant', models.BinaryField(null=True)),
                ('attempted_at', models.DateTimeField(editable=False, null=True)),
                ('checked_at', models.DateTimeField(editable=False, null=True)),
                ('problem', models.TextField(default='', editable=False)),
            ],
            options={
                'verbose_name_plural': 'external identities',
                'constraints': [models.UniqueConstraint(fields=('digest',), name='external_identity_digest_unique')],
            },
        ),
    ]
