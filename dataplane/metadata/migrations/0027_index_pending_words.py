from django.db import migrations

# The GIN pending list batches the inserts of a few hundred documents, which then take a third of the time. Searches
# must scan that list, which takes half a millisecond for 1 MiB.
TOGETHER = "ALTER INDEX index_document_words SET (fastupdate = on, gin_pending_list_limit = 1024)"


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0026_personaldb"),
    ]

    operations = [
        migrations.RunSQL(TOGETHER, reverse_sql="ALTER INDEX index_document_words SET (fastupdate = off)"),
    ]
