"""Records the newest message that another region has sent about each replica."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0072_closed_tenants'),
    ]

    operations = [
        migrations.CreateModel(
            name='ReplicaReceiptRow',
            fields=[
                ('replica', models.BinaryField(primary_key=True, serialize=False)),
                ('term', models.BigIntegerField()),
                ('change', models.BigIntegerField()),
                ('sent', models.FloatField()),
                ('touched', models.DateTimeField()),
                ('is_open', models.BooleanField()),
            ],
            options={
                'db_table': 'replica_receipt',
                'indexes': [models.Index(fields=['touched'], name='replica_receipt_touched')],
            },
        ),
    ]
