"""Records which nodes define the event targets from variables, and which targets no node defines."""

from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0051_closed_keys'),
    ]

    operations = [
        migrations.AddField(
            model_name='node',
            name='event_targets',
            field=models.JSONField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name='webhook',
            name='lacks_variables',
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
    ]
