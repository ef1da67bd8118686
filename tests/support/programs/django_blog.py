"""A Django project with a blog in several releases. Django itself writes and applies the migrations."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.node_process import compile_once

_MODELS = """
from django.db import models
class Tag(models.Model):
    name = models.CharField(max_length=20)
class Post(models.Model):
    author = models.ForeignKey("auth.User", models.CASCADE)
    title = models.CharField(max_length=50, db_index=True)
    body = models.TextField()
    summary = models.TextField(null=True)
    mood = models.TextField(default="")
    tags = models.ManyToManyField(Tag)
class Comment(models.Model):
    post = models.ForeignKey(Post, models.CASCADE)
    text = models.TextField()
"""
_EDITS = (
    ("", ""),
    ("    tags =", "    views = models.IntegerField(default=0)\n    tags ="),
    ("body =", "content ="),
    ("TextField(null=True)", "CharField(max_length=200, default='')"),
    ('    mood = models.TextField(default="")\n', ""),
    ("Post", "Article"),
    ("class Comment", "class Page(models.Model):\n    text = models.TextField()\nclass Comment"),
)
RELEASES = len(_EDITS)

_RUNNER = """
import json, os, sys, traceback
import django
from django.conf import settings
from django.core.management import call_command
from django.core.management.commands import makemigrations, migrate
from django.db.migrations.questioner import InteractiveMigrationQuestioner as Questioner

OPTIONS = {"init_command": "PRAGMA synchronous = OFF"}
Questioner._boolean_input = lambda *_: True  # "Was it renamed?"
for line in sys.stdin:
    if not os.fork():  # a new process for each command, without the time to import Django
        release, path, code = json.loads(line)
        sys.path.insert(0, release)
        sys.stdout = sys.stderr
        settings.configure(
            DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": path, "OPTIONS": OPTIONS}},
            INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "blog"],
            DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
        )
        try:
            django.setup()
            exec("from blog.models import *; from django.contrib.auth.models import *\\n" + code)
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    print(os.wait()[1], flush=True)
"""


class Blog:
    def __init__(self, folder: Path, process: subprocess.Popen[str]) -> None:
        self._folder, self._process = folder, process
        self._installed: dict[Path, int] = {}
        models = _MODELS
        (folder / "0" / "blog").mkdir()
        for release, (old, new) in enumerate(_EDITS, 1):
            shutil.copytree(folder / str(release - 1), folder / str(release))
            models = models.replace(old, new)
            (folder / str(release) / "blog" / "models.py").write_text(models)
            self._execute(release, ":memory:", "call_command('makemigrations', 'blog', verbosity=0)")

    def install(self, path: Path, release: int) -> None:
        """Use this release for a database from now on, and run `migrate`."""
        if self._installed.get(path) != release:
            self._installed[path] = release
            self.run(path, "call_command('migrate', verbosity=0)")

    def run(self, path: Path, code: str) -> None:
        """Run code with the models of the release that is installed for a database."""
        self._execute(self._installed[path], str(path), code)

    def _execute(self, release: int, database: str, code: str) -> None:
        assert self._process.stdout is not None
        print(json.dumps([str(self._folder / str(release)), database, code]), file=self._process.stdin, flush=True)
        assert self._process.stdout.readline() == "0\n", f"Django failed in: {code}"


@contextmanager
def django_blog(folder: Path) -> Iterator[Blog]:
    (folder / "0").mkdir()
    command, pipe = [sys.executable, "-c", _RUNNER], subprocess.PIPE
    compile_once(environment := dict(os.environ))
    with subprocess.Popen(command, env=environment, cwd=folder, stdin=pipe, stdout=pipe, text=True) as process:
        yield Blog(folder, process)
