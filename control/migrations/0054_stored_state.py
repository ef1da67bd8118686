"""Adds the tables for the state that earlier releases derived from the audit trail."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0053_unclaimed_buckets'),
    ]

    operations = [
        migrations.CreateModel(
            name='DefaultBucketName',
            fields=[
                ('name', models.TextField(primary_key=True, serialize=False)),
            ],
        ),
        migrations.CreateModel(
            name='DeploymentState',
            fields=[
                ('id', models.SmallIntegerField(default=1, primary_key=True, serialize=False)),
                ('root_name', models.TextField(db_default='', default='')),
                ('root_credential_id', models.BigIntegerField(db_default=0, default=0)),
                ('root_user_id', models.BigIntegerField(db_default=0, default=0)),
                ('root_key_is_ahead', models.BooleanField(db_default=False, default=False)),
                ('root_user_is_locked', models.BooleanField(db_default=False, default=False)),
                ('obeys_root_access', models.BooleanField(db_default=False, default=False)),
                ('first_credential_id', models.BigIntegerField(null=True)),
                ('has_deleted_tenant', models.BooleanField(db_default=False, default=False)),
                ('last_suspension', models.BigIntegerField(db_default=0, default=0)),
            ],
        ),
        migrations.CreateModel(
            name='UnidentifiedRevocation',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('subject', models.TextField(db_index=True)),
                ('audit_entry_id', models.BigIntegerField()),
                ('successor', models.TextField(blank=True, db_default='', default='')),
                ('was_root_password', models.BooleanField(db_default=False, default=False)),
            ],
            options={
                'constraints': [models.UniqueConstraint(fields=('audit_entry_id', 'subject'), name='unidentified_revocation_unique')],
            },
        ),
    ]
