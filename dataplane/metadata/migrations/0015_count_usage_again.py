from django.db import migrations


class Migration(migrations.Migration):
    """Schedules a background recount of bucket usage, which a restore to another server could leave incorrect."""

    dependencies = [
        ("metadata", "0014_position_created"),
    ]

    operations = [
        migrations.RunSQL(
            "INSERT INTO journal_cursor (name, position_xid, position_id) VALUES ('recount', '0', 0)"
            " ON CONFLICT (name) DO NOTHING",
            migrations.RunSQL.noop,
        ),
    ]
