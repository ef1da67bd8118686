"""Adds the usage of all regions by day."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0075_tenant_regions'),
    ]

    operations = [
        migrations.CreateModel(
            name='UsageLedger',
            fields=[
                ('id', models.UUIDField(primary_key=True, serialize=False)),
                ('region', models.CharField(db_collation='C', max_length=63)),
                ('revision', models.BigIntegerField(default=0)),
                ('started_at', models.DateTimeField()),
                ('reported_at', models.DateTimeField(null=True)),
                ('ended_at', models.DateTimeField(null=True)),
            ],
            options={
                'default_permissions': (),
            },
        ),
        migrations.CreateModel(
            name='DailyUsage',
            fields=[
                ('tenant_id', models.BigIntegerField()),
                ('bucket_id', models.BigIntegerField()),
                ('versions', models.BigIntegerField(db_default=0)),
                ('bytes', models.BigIntegerField(db_default=0)),
                ('read_requests', models.BigIntegerField(db_default=0)),
                ('write_requests', models.BigIntegerField(db_default=0)),
                ('list_requests', models.BigIntegerField(db_default=0)),
                ('delete_requests', models.BigIntegerField(db_default=0)),
                ('other_requests', models.BigIntegerField(db_default=0)),
                ('failed_requests', models.BigIntegerField(db_default=0)),
                ('received_bytes', models.BigIntegerField(db_default=0)),
                ('sent_bytes', models.BigIntegerField(db_default=0)),
                ('day', models.DateField()),
                ('byte_seconds', models.DecimalField(db_default=0, decimal_places=0, max_digits=30)),
                ('storage_class', models.TextField(db_collation='C')),
                ('tenant', models.TextField(db_collation='C')),
                ('bucket', models.TextField(db_collation='C')),
                ('pk', models.CompositePrimaryKey('day', 'ledger_id', 'tenant_id', 'bucket_id', 'storage_class', blank=True, editable=False, primary_key=True, serialize=False)),
                ('ledger_id', models.UUIDField()),
            ],
            options={
                'default_permissions': (),
                'indexes': [models.Index(fields=['tenant_id', 'day'], name='daily_usage_by_tenant')],
            },
        ),
    ]
