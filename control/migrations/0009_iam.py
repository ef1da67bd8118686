"""Creates the tables of IAM groups, roles, policies and identity providers, and extends apps to act as IAM users."""

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0008_webhook'),
    ]

    operations = [
        migrations.AddField(
            model_name='app',
            name='path',
            field=models.CharField(db_default='/', default='/', editable=False, max_length=512),
        ),
        migrations.AddField(
            model_name='app',
            name='tags',
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
        migrations.AlterField(
            model_name='app',
            name='name',
            field=models.CharField(db_collation='C', max_length=64),
        ),
        migrations.CreateModel(
            name='IamGroup',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(db_collation='C', max_length=128)),
                ('path', models.CharField(default='/', max_length=512)),
                ('created_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False)),
                ('tenant', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='iam_groups', to='control.tenant')),
            ],
            options={
                'verbose_name': 'IAM group',
                'ordering': ['tenant', 'name'],
            },
        ),
        migrations.CreateModel(
            name='IamGroupMember',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('app', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, to='control.app')),
                ('group', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, to='control.iamgroup')),
            ],
        ),
        migrations.AddField(
            model_name='iamgroup',
            name='apps',
            field=models.ManyToManyField(blank=True, related_name='iam_groups', through='control.IamGroupMember', to='control.app'),
        ),
        migrations.CreateModel(
            name='IamPolicy',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(db_collation='C', max_length=128)),
                ('path', models.CharField(default='/', max_length=512)),
                ('description', models.CharField(blank=True, max_length=1000)),
                ('tags', models.JSONField(default=dict)),
                ('default_version', models.PositiveIntegerField(default=1)),
                ('last_version', models.PositiveIntegerField(default=1)),
                ('created_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False)),
                ('updated_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False)),
                ('tenant', models.ForeignKey(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='iam_policies', to='control.tenant')),
            ],
            options={
                'verbose_name': 'IAM policy',
                'verbose_name_plural': 'IAM policies',
                'ordering': ['tenant', 'name'],
            },
        ),
        migrations.CreateModel(
            name='IamGroupPolicy',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('group', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, to='control.iamgroup')),
                ('policy', models.ForeignKey(on_delete=django.db.models.deletion.RESTRICT, to='control.iampolicy')),
            ],
        ),
        migrations.AddField(
            model_name='iamgroup',
            name='policies',
            field=models.ManyToManyField(blank=True, related_name='groups', through='control.IamGroupPolicy', to='control.iampolicy'),
        ),
        migrations.CreateModel(
            name='IamAppPolicy',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('app', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, to='control.app')),
                ('policy', models.ForeignKey(on_delete=django.db.models.deletion.RESTRICT, to='control.iampolicy')),
            ],
        ),
        migrations.AddField(
            model_name='app',
            name='boundary',
            field=models.ForeignKey(blank=True, null=True, on_delete=django.db.models.deletion.RESTRICT, related_name='bounded_apps', to='control.iampolicy'),
        ),
        migrations.AddField(
            model_name='app',
            name='policies',
            field=models.ManyToManyField(blank=True, related_name='apps', through='control.IamAppPolicy', to='control.iampolicy'),
        ),
        migrations.CreateModel(
            name='IamPolicyVersion',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('number', models.PositiveIntegerField()),
                ('text', models.TextField()),
                ('created_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False)),
                ('policy', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='versions', to='control.iampolicy')),
            ],
            options={
                'ordering': ['policy', 'number'],
            },
        ),
        migrations.CreateModel(
            name='IamRole',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(db_collation='C', max_length=64)),
                ('path', models.CharField(default='/', max_length=512)),
                ('description', models.CharField(blank=True, max_length=1000)),
                ('trust_policy', models.TextField()),
                ('max_session_seconds', models.PositiveIntegerField(default=3600)),
                ('tags', models.JSONField(default=dict)),
                ('created_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False)),
                ('boundary', models.ForeignKey(blank=True, null=True, on_delete=django.db.models.deletion.RESTRICT, related_name='bounded_roles', to='control.iampolicy')),
                ('tenant', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='iam_roles', to='control.tenant')),
            ],
            options={
                'verbose_name': 'IAM role',
                'ordering': ['tenant', 'name'],
            },
        ),
        migrations.CreateModel(
            name='IamInlinePolicy',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(db_collation='C', max_length=128)),
                ('text', models.TextField()),
                ('app', models.ForeignKey(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='inline_policies', to='control.app')),
                ('group', models.ForeignKey(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='inline_policies', to='control.iamgroup')),
                ('role', models.ForeignKey(null=True, on_delete=django.db.models.deletion.CASCADE, related_name='inline_policies', to='control.iamrole')),
            ],
            options={
                'verbose_name': 'IAM inline policy',
                'verbose_name_plural': 'IAM inline policies',
                'ordering': ['name'],
            },
        ),
        migrations.CreateModel(
            name='IamRolePolicy',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('policy', models.ForeignKey(on_delete=django.db.models.deletion.RESTRICT, to='control.iampolicy')),
                ('role', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, to='control.iamrole')),
            ],
        ),
        migrations.AddField(
            model_name='iamrole',
            name='policies',
            field=models.ManyToManyField(blank=True, related_name='roles', through='control.IamRolePolicy', to='control.iampolicy'),
        ),
        migrations.CreateModel(
            name='OpenIdProvider',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('url', models.CharField(db_collation='C', max_length=255)),
                ('client_ids', models.JSONField(default=list)),
                ('thumbprints', models.JSONField(default=list)),
                ('tags', models.JSONField(default=dict)),
                ('created_at', models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False)),
                ('tenant', models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, related_name='open_id_providers', to='control.tenant')),
            ],
            options={
                'verbose_name': 'OpenID Connect provider',
                'ordering': ['tenant', 'url'],
            },
        ),
        migrations.AddConstraint(
            model_name='iamgroupmember',
            constraint=models.UniqueConstraint(fields=('group', 'app'), name='iam_group_member_unique'),
        ),
        migrations.AddConstraint(
            model_name='iampolicy',
            constraint=models.UniqueConstraint(fields=('tenant', 'name'), name='iam_policy_tenant_name_unique'),
        ),
        migrations.AddConstraint(
            model_name='iampolicy',
            constraint=models.UniqueConstraint(condition=models.Q(('tenant__isnull', True)), fields=('name',), name='iam_policy_aws_name_unique'),
        ),
        migrations.AddConstraint(
            model_name='iamgrouppolicy',
            constraint=models.UniqueConstraint(fields=('group', 'policy'), name='iam_group_policy_unique'),
        ),
        migrations.AddConstraint(
            model_name='iamgroup',
            constraint=models.UniqueConstraint(fields=('tenant', 'name'), name='iam_group_tenant_name_unique'),
        ),
        migrations.AddConstraint(
            model_name='iamapppolicy',
            constraint=models.UniqueConstraint(fields=('app', 'policy'), name='iam_app_policy_unique'),
        ),
        migrations.AddConstraint(
            model_name='iampolicyversion',
            constraint=models.UniqueConstraint(fields=('policy', 'number'), name='iam_policy_version_unique'),
        ),
        migrations.AddConstraint(
            model_name='iaminlinepolicy',
            constraint=models.UniqueConstraint(fields=('app', 'name'), name='iam_inline_policy_app_name_unique'),
        ),
        migrations.AddConstraint(
            model_name='iaminlinepolicy',
            constraint=models.UniqueConstraint(fields=('group', 'name'), name='iam_inline_policy_group_name_unique'),
        ),
        migrations.AddConstraint(
            model_name='iaminlinepolicy',
            constraint=models.UniqueConstraint(fields=('role', 'name'), name='iam_inline_policy_role_name_unique'),
        ),
        migrations.AddConstraint(
            model_name='iaminlinepolicy',
            constraint=models.CheckConstraint(condition=models.Q(models.Q(('app__isnull', False), ('group__isnull', True), ('role__isnull', True)), models.Q(('app__isnull', True), ('group__isnull', False), ('role__isnull', True)), models.Q(('app__isnull', True), ('group__isnull', True), ('role__isnull', False)), _connector='OR'), name='iam_inline_policy_one_owner'),
        ),
        migrations.AddConstraint(
            model_name='iamrolepolicy',
            constraint=models.UniqueConstraint(fields=('role', 'policy'), name='iam_role_policy_unique'),
        ),
        migrations.AddConstraint(
            model_name='iamrole',
            constraint=models.UniqueConstraint(fields=('tenant', 'name'), name='iam_role_tenant_name_unique'),
        ),
        migrations.AddConstraint(
            model_name='openidprovider',
            constraint=models.UniqueConstraint(fields=('tenant', 'url'), name='open_id_provider_tenant_url_unique'),
        ),
    ]
