from django.db import migrations, models

from dataplane.metadata.models.fields import KeyField, TextVectorField

OVERFLOW = """
    CREATE INDEX index_passage_overflow ON index_passage USING gin (overflow) WITH (gin_pending_list_limit = 1024)
    WHERE overflow IS NOT NULL
    """


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0035_replication_state"),
    ]

    operations = [
        migrations.AddField("textindexrow", "active", models.IntegerField(db_default=0)),
        migrations.AddField("textindexrow", "progress", KeyField(db_default="")),
        migrations.AddField("textindexrow", "progress_generation", models.IntegerField(db_default=0)),
        migrations.AddField("textindexrow", "language", models.TextField(db_default="english")),
        migrations.AddField("textindexrow", "active_language", models.TextField(db_default="")),
        migrations.AddField("indexdocumentrow", "reason", models.TextField(null=True)),
        migrations.AddField("indexdocumentrow", "detail", models.TextField(null=True)),
        migrations.AddField("indexdocumentrow", "passages", models.IntegerField(db_default=0)),
        migrations.AddField("indexdocumentrow", "has_overflow", models.BooleanField(db_default=False)),
        migrations.CreateModel(
            name="IndexPassageRow",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "index_id", "generation", "key", "number",
                        blank=True, editable=False, primary_key=True, serialize=False,
                    ),
                ),
                ("index_id", models.BigIntegerField()),
                ("written", models.DateTimeField()),
                ("generation", models.IntegerField()),
                ("number", models.IntegerField()),
                ("key", KeyField()),
                ("words", TextVectorField()),
                ("overflow", TextVectorField(null=True)),
                ("body", models.TextField(null=True)),
            ],
            options={"db_table": "index_passage"},
        ),
        migrations.RunSQL(OVERFLOW, reverse_sql="DROP INDEX index_passage_overflow"),
    ]
