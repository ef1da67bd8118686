"""Adds the fingerprints of revoked secrets, and what `anvil apply` remembers between runs."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0044_chunked_blobs'),
    ]

    operations = [
        migrations.CreateModel(
            name='AppliedDeactivation',
            fields=[
                ('audit_entry_id', models.BigIntegerField(primary_key=True, serialize=False)),
                ('pruned', models.BooleanField(default=False)),
            ],
        ),
        migrations.CreateModel(
            name='AppliedFile',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('region', models.TextField()),
                ('name', models.TextField()),
                ('access', models.JSONField(default=dict)),
            ],
            options={
                'constraints': [models.UniqueConstraint(fields=('region', 'name'), name='applied_file_name_unique')],
            },
        ),
        migrations.CreateModel(
            name='RevokedSecret',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('subject', models.TextField()),
                ('owner', models.TextField()),
                ('audit_entry_id', models.BigIntegerField()),
                ('fingerprint', models.TextField(blank=True)),
            ],
            options={
                'indexes': [models.Index(fields=['fingerprint'], name='revoked_secret_digest_index'), models.Index(fields=['audit_entry_id'], name='revoked_secret_entry_index')],
            },
        ),
    ]
