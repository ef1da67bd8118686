"""Records that a member has not yet replaced a generated password."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("control", "0038_drive_performance")]

    operations = [
        migrations.AddField("adminuser", "must_change_password", models.BooleanField(db_default=False, default=False, editable=False)),
    ]
