"""Remembers the name under which a renamed region has its index in OpenSearch."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0067_global_copy"),
    ]

    operations = [
        migrations.AddField(model_name="regionlabelrow", name="first_name", field=models.TextField(db_default="")),
    ]
