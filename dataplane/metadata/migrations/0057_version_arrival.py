"""Adds the time at which an imported or restored version arrived. Earlier releases leave it NULL."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("metadata", "0056_object_changes")]

    operations = [migrations.AddField("objectversionrow", "arrived", models.DateTimeField(null=True))]
