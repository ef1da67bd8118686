from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("metadata", "0048_chunk_bytes")]

    operations = [
        migrations.AddField(model_name="versionpartrow", name="start", field=models.BigIntegerField(null=True)),
        migrations.RemoveIndex(model_name="uploadrow", name="upload_begun"),  # The next migration replaces it.
    ]
