"""Lets a regional database record its region, the numbers of its stores, and the names and owners of its buckets."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0057_version_arrival'),
    ]

    operations = [
        migrations.CreateModel(
            name='RegionLabelRow',
            fields=[
                ('id', models.SmallIntegerField(primary_key=True, serialize=False)),
                ('name', models.TextField()),
            ],
            options={
                'db_table': 'region_label',
            },
        ),
        migrations.CreateModel(
            name='StoreNumberRow',
            fields=[
                ('number', models.SmallIntegerField(primary_key=True, serialize=False)),
                ('store_id', models.CharField(max_length=64)),
            ],
            options={
                'db_table': 'store_number',
            },
        ),
        migrations.AddField(
            model_name='bucketstaterow',
            name='name',
            field=models.TextField(null=True),
        ),
        migrations.AddField(
            model_name='bucketstaterow',
            name='tenant_id',
            field=models.BigIntegerField(null=True),
        ),
        migrations.AddField(
            model_name='bucketstaterow',
            name='tenant_name',
            field=models.TextField(null=True),
        ),
    ]
