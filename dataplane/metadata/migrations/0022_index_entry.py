import dataplane.metadata.models.fields
from django.db import migrations, models

# All buckets share one database index per sortable field position, so defining a search index needs no schema change.
ORDERS = [
    (
        f"CREATE INDEX index_entry_order_{place} ON index_entry (index_id, generation, (sorted[{place}]), key)"
        f" WHERE sorted[{place}] IS NOT NULL",
        f"DROP INDEX index_entry_order_{place}",
    )
    for place in range(1, 17)
]


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0021_index_owner"),
    ]

    operations = [
        migrations.AddField(
            model_name="textindexrow",
            name="fields",
            field=models.JSONField(db_default=[]),
        ),
        migrations.AddField(
            model_name="textindexrow",
            name="fields_since",
            field=models.IntegerField(db_default=0),
        ),
        migrations.CreateModel(
            name="IndexEntryRow",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "index_id", "generation", "key", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("index_id", models.BigIntegerField()),
                ("written", models.DateTimeField()),
                ("generation", models.IntegerField()),
                ("key", dataplane.metadata.models.fields.KeyField()),
                ("sorted", dataplane.metadata.models.fields.KeyArrayField()),
            ],
            options={
                "db_table": "index_entry",
            },
        ),
        *(migrations.RunSQL(create, reverse_sql=drop) for create, drop in ORDERS),
    ]
