import dataplane.metadata.models.fields
from django.db import migrations, models


# Disable the GIN pending list, which searches would have to scan after many changes.
WORDS = "CREATE INDEX index_document_words ON index_document USING gin (words) WITH (fastupdate = off)"


class Migration(migrations.Migration):

    dependencies = [
        ("metadata", "0019_vectors"),
    ]

    operations = [
        migrations.CreateModel(
            name="TextIndexRow",
            fields=[
                ("id", models.BigAutoField(primary_key=True, serialize=False)),
                ("bucket_id", models.BigIntegerField(unique=True)),
                ("created", models.DateTimeField(db_default=dataplane.metadata.models.fields.ClockTimestamp())),
                ("definition", models.JSONField()),
                ("generation", models.IntegerField(db_default=0)),
                ("building", models.IntegerField(null=True)),
                ("reached", dataplane.metadata.models.fields.KeyField(db_default="")),
            ],
            options={
                "db_table": "text_index",
            },
        ),
        migrations.CreateModel(
            name="IndexDocumentRow",
            fields=[
                ("pk", models.CompositePrimaryKey("index_id", "generation", "key", blank=True, editable=False, primary_key=True, serialize=False)),
                ("index_id", models.BigIntegerField()),
                ("written", models.DateTimeField()),
                ("generation", models.IntegerField()),
                ("key", dataplane.metadata.models.fields.KeyField()),
                ("words", dataplane.metadata.models.fields.TextVectorField()),
                ("body", models.TextField(null=True)),
                ("failure", models.TextField(null=True)),
            ],
            options={
                "db_table": "index_document",
                "indexes": [models.Index(models.F("index_id"), models.F("generation"), models.OrderBy(models.F("written"), descending=True), models.F("key"), name="index_document_newest"), models.Index(condition=models.Q(("failure__isnull", False)), fields=["index_id", "generation", "key"], name="index_document_failed")],
            },
        ),
        migrations.RunSQL(WORDS, reverse_sql="DROP INDEX index_document_words"),
    ]
