"""Adds the region's usage ledger, and the triggers that count each bucket's bytes by storage class."""

import dataplane.metadata.models.fields
from django.db import migrations, models

TRIGGERS = """
CREATE FUNCTION class_count() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path FROM CURRENT
    AS $$
BEGIN
    INSERT INTO class_change (bucket_id, storage_class, bytes)
    SELECT OLD.bucket_id, OLD.storage_class, -OLD.size WHERE OLD.storage_class IS NOT NULL
    UNION ALL SELECT NEW.bucket_id, NEW.storage_class, NEW.size WHERE NEW.storage_class IS NOT NULL;
    RETURN NULL;
END $$;

CREATE TRIGGER class_count_delete AFTER DELETE ON object_version
    FOR EACH ROW WHEN ((old.storage_class IS NOT NULL))
    EXECUTE FUNCTION class_count();

CREATE TRIGGER class_count_insert AFTER INSERT ON object_version
    FOR EACH ROW WHEN ((new.storage_class IS NOT NULL))
    EXECUTE FUNCTION class_count();

CREATE TRIGGER class_count_update AFTER UPDATE OF bucket_id, size, storage_class ON object_version
    FOR EACH ROW WHEN ((COALESCE(new.storage_class, old.storage_class) IS NOT NULL))
    EXECUTE FUNCTION class_count();
"""


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0070_standbys'),
    ]

    operations = [
        migrations.CreateModel(
            name='ClassChangeRow',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('bucket_id', models.BigIntegerField()),
                ('bytes', models.BigIntegerField()),
                ('storage_class', models.TextField()),
            ],
            options={
                'db_table': 'class_change',
            },
        ),
        migrations.CreateModel(
            name='UsageBatchRow',
            fields=[
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
                ('day', models.DateField()),
                ('counts', models.JSONField()),
            ],
            options={
                'db_table': 'usage_batch',
            },
        ),
        migrations.CreateModel(
            name='UsageLedgerRow',
            fields=[
                ('id', models.SmallIntegerField(primary_key=True, serialize=False)),
                ('ledger_id', models.UUIDField()),
                ('started', models.DateTimeField()),
                ('measured', models.DateTimeField()),
                ('has_classes', models.BooleanField(db_default=False)),
            ],
            options={
                'db_table': 'usage_ledger',
            },
        ),
        migrations.CreateModel(
            name='UsageWriterRow',
            fields=[
                ('id', models.UUIDField(primary_key=True, serialize=False)),
                ('batch', models.BigIntegerField()),
                ('updated', models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
            ],
            options={
                'db_table': 'usage_writer',
            },
        ),
        migrations.CreateModel(
            name='UsageDayRow',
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
                ('id', models.BigAutoField(primary_key=True, serialize=False)),
            ],
            options={
                'db_table': 'usage_day',
                'constraints': [models.UniqueConstraint(fields=('day', 'tenant_id', 'bucket_id', 'storage_class'), name='usage_day_unique')],
            },
        ),
        migrations.RunSQL([TRIGGERS], "DROP FUNCTION class_count CASCADE"),
    ]
