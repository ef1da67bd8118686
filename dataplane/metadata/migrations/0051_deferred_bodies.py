from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("metadata", "0050_lookup_indexes")]

    operations = [
        migrations.AddField(model_name="stagedversionrow", name="is_deferred", field=models.BooleanField(null=True)),
    ]
