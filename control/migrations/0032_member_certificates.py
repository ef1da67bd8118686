"""Records the certificates of each cluster member, and its progress in a rotation of the certificate authority."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("control", "0031_failure_tolerance")]

    operations = [
        migrations.AddField(
            model_name="clustermember",
            name="authority_revision",
            field=models.IntegerField(db_default=0, default=0),
        ),
        migrations.AddField(
            model_name="clustermember",
            name="certificates",
            field=models.JSONField(blank=True, db_default={}, default=dict),
        ),
    ]
