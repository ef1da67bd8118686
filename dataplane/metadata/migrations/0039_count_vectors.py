"""Counts the existing vectors. This is a separate transaction, so that no table is locked while they are read."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0038_vector_usage"),
    ]

    operations = [migrations.RunSQL("SELECT vector_recount_usage()", migrations.RunSQL.noop)]
