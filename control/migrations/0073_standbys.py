"""Lets a bucket have a standby in another region."""

import django.db.models.deletion
import uuid
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0072_promotions'),
    ]

    operations = [
        migrations.AddField(
            model_name='bucket',
            name='term',
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.CreateModel(
            name='BucketStandby',
            fields=[
                ('id', models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ('phase', models.CharField(choices=[('following', 'Following'), ('moving', 'Moving'), ('dropping', 'Dropping')], max_length=16)),
                ('bucket', models.OneToOneField(on_delete=django.db.models.deletion.CASCADE, related_name='standby', to='control.bucket')),
                ('region', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='standbys', to='control.region')),
            ],
        ),
    ]
