import dataplane.metadata.models.fields
from django.db import migrations, models


# Each row is updated for ten minutes. Free space in its page allows HOT updates, which do not touch the indexes.
ROOM = "ALTER TABLE statistics SET (fillfactor = 70)"


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0022_index_entry'),
    ]

    operations = [
        migrations.CreateModel(
            name='StatisticsRow',
            fields=[
                ('pk', models.CompositePrimaryKey('subject', 'starts', 'minutes', blank=True, editable=False, primary_key=True, serialize=False)),
                ('starts', models.DateTimeField()),
                ('requests', models.BigIntegerField(db_default=0)),
                ('client_errors', models.BigIntegerField(db_default=0)),
                ('server_errors', models.BigIntegerField(db_default=0)),
                ('received_bytes', models.BigIntegerField(db_default=0)),
                ('sent_bytes', models.BigIntegerField(db_default=0)),
                ('stored_bytes', models.BigIntegerField(null=True)),
                ('stored_versions', models.BigIntegerField(null=True)),
                ('used_bytes', models.BigIntegerField(null=True)),
                ('capacity_bytes', models.BigIntegerField(null=True)),
                ('minutes', models.SmallIntegerField()),
                ('subject', models.TextField(db_collation='C')),
                ('latencies', dataplane.metadata.models.fields.RealArrayField(null=True)),
            ],
            options={
                'db_table': 'statistics',
                'indexes': [models.Index(fields=['minutes', 'starts'], name='statistics_age')],
            },
        ),
        migrations.RunSQL(ROOM, reverse_sql="ALTER TABLE statistics RESET (fillfactor)"),
    ]
