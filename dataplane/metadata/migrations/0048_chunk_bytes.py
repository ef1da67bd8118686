"""Adds the unit of encryption to blobs. Existing blobs have none: their segments are encrypted as a whole."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("metadata", "0047_awaited_moves")]

    operations = [migrations.AddField("blobrow", "chunk_bytes", models.IntegerField(null=True))]
