from django.db import migrations, models

COUNT = """
    UPDATE personaldb_group g SET held_bytes = (
        SELECT coalesce(sum(octet_length(payload)), 0) FROM personaldb_entry WHERE group_id = g.id
    )
"""


class Migration(migrations.Migration):

    dependencies = [
        ('metadata', '0031_text_index_whole'),
    ]

    operations = [
        migrations.AddField(
            model_name='personaldbgrouprow',
            name='held_bytes',
            field=models.BigIntegerField(db_default=0),
        ),
        migrations.RunSQL(COUNT, migrations.RunSQL.noop),
    ]
