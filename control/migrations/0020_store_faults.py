"""Adds columns for each store's path and for the fault that its node reports."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0019_tenant_admins"),
    ]

    operations = [
        migrations.AddField(
            model_name="store",
            name="path",
            field=models.TextField(db_default="", default="", editable=False),
        ),
        migrations.AddField(
            model_name="store",
            name="fault",
            field=models.CharField(db_default="", default="", editable=False, max_length=32),
        ),
        migrations.AddField(
            model_name="store",
            name="fault_detail",
            field=models.TextField(db_default="", default="", editable=False),
        ),
        migrations.AddField(
            model_name="store",
            name="fault_reported_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
