from django.db import migrations, models

# Rebuild the text indexes to add terms that identify each object's owner. Searches use the old index meanwhile.
BUILD_AGAIN = "UPDATE text_index SET building = greatest(generation, building) + 1, reached = ''"


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0020_text_index"),
    ]

    operations = [
        migrations.AddField(
            model_name="textindexrow",
            name="owner",
            field=models.TextField(db_default=""),
        ),
        migrations.RunSQL(BUILD_AGAIN, reverse_sql=migrations.RunSQL.noop),
    ]
