"""A Wagtail CMS site, generated from the standard template, that stores its media in S3 with django-storages.

Only the settings are customized. Tests upload, delete and load media through the site's pages.
"""

from __future__ import annotations

import hashlib
import html
import json
import os
import re
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx

from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import accepts, running

NAME, PASSWORD = "editor", "an editor's password"
FOLDERS = {"image": "original_images", "document": "documents"}
TIMEOUT_SECONDS = 180.0
"""More than all tries of boto3 take."""

SETTINGS = """
SECRET_KEY = "only for tests"
ALLOWED_HOSTS = ["127.0.0.1"]
STORAGES = {{
    "default": {{"BACKEND": "storages.backends.s3.S3Storage", "OPTIONS": {options!r}}},
    "staticfiles": {{"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"}},
}}
DATABASES = {{
    "default": {{
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": {database!r},
        "OPTIONS": {{
            "timeout": 120,
            "transaction_mode": "IMMEDIATE",
            "init_command": "PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF",
        }},
    }}
}}
LOGGING = {{
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {{"console": {{"class": "logging.StreamHandler"}}}},
    "loggers": {{"django.request": {{"handlers": ["console"], "level": "ERROR"}}}},
}}
"""

MEDIA = """
import hashlib, json
from django.core.files.storage import default_storage
from wagtail.documents.models import Document
from wagtail.images.models import Image, Rendition
files = [each.file.name for model in (Document, Image, Rendition) for each in model.objects.all()]
print(json.dumps({name: hashlib.sha256(default_storage.open(name).read()).hexdigest() for name in files}))
"""


@dataclass(frozen=True)
class Site:
    url: str
    folder: Path
    packages: Path
    """A virtual environment with Wagtail."""

    @property
    def environment(self) -> dict[str, str]:
        ours = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "DJANGO_"))}
        return {**ours, "HOME": str(self.folder), "DJANGO_SETTINGS_MODULE": "media_site.settings.production"}

    def manage(self, *arguments: str) -> str:
        command = [str(self.packages / "bin" / "python"), "manage.py", *arguments]
        environment = {**self.environment, "DJANGO_SUPERUSER_PASSWORD": PASSWORD}
        done = subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False, timeout=1200
        )
        assert done.returncode == 0, f"{arguments[0]}: {done.stderr[-3000:]}"
        return done.stdout

    def media(self) -> dict[str, str]:
        """SHA-256 of all files that it knows, as it reads them itself, by their keys."""
        found: dict[str, str] = json.loads(self.manage("shell", "--verbosity=0", "--command", MEDIA).splitlines()[-1])
        return found


@contextmanager
def wagtail_site(folder: Path, packages: Path, storage: Mapping[str, str]) -> Iterator[Site]:
    """`storage`: options of django-storages' S3Storage. One user, who may do everything."""
    (port,) = free_ports(1)
    site = Site(f"http://127.0.0.1:{port}", folder, packages)
    is_new = not folder.exists()
    if is_new:
        folder.mkdir()
        subprocess.run([packages / "bin" / "wagtail", "start", "media_site", folder], check=True, capture_output=True)
    settings = SETTINGS.format(options=dict(storage), database=str(folder / "site.sqlite3"))
    (folder / "media_site" / "settings" / "local.py").write_text(settings)
    if is_new:
        site.manage("migrate", "--verbosity=0")
        site.manage("createsuperuser", "--noinput", "--username", NAME, "--email", "editor@example.com")
    command = [str(packages / "bin" / "gunicorn"), "--chdir", str(folder), "--bind", f"127.0.0.1:{port}"]
    # Else it closes connections that a slow machine left idle for two seconds, just when the next request comes.
    patience = str(int(TIMEOUT_SECONDS))
    command += ["--threads", "8", "--timeout", patience, "--keep-alive", patience, "media_site.wsgi"]
    with running(command, site.environment, folder / "server.log", lambda: accepts(port)):
        yield site


@dataclass
class Ledger:
    """What the site was given and what browsers were shown, by key: the SHA-256 that was seen first has to stay."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    digests: dict[str, str] = field(default_factory=dict)

    def check(self, key: str, body: bytes) -> None:
        digest = hashlib.sha256(body).hexdigest()
        with self.lock:
            assert self.digests.setdefault(key, digest) == digest, f"{key} has other bytes than before"

    def forget(self, key: str) -> None:
        with self.lock:
            del self.digests[key]

    def contradictions(self, media: Mapping[str, str]) -> list[str]:
        """`media`: what the site has now."""
        changed = [f"{key} has other bytes" for key, digest in media.items() if self.digests.get(key) != digest]
        given = (key for key in self.digests if key.startswith(tuple(FOLDERS.values())))
        return changed + [f"{key} is lost" for key in given if key not in media]


class Person:
    """Somebody with a browser that tries nothing again. Every refusal is an error."""

    def __init__(self, site: Site, storage_url: str, ledger: Ledger) -> None:
        """`storage_url`: what links to media begin with, up to the key."""
        self._http = httpx.Client(base_url=site.url, timeout=TIMEOUT_SECONDS, trust_env=False)
        self._linked = re.compile(f'(?:src|href)="({re.escape(storage_url)}[^"]+)"')
        self._storage_url = storage_url
        self._ledger = ledger

    def close(self) -> None:
        self._http.close()

    def log_in(self) -> None:
        self._open("/admin/login/")
        said = self._post("/admin/login/", {"username": NAME, "password": PASSWORD, "next": "/admin/images/"})
        assert said.status_code == 302, "the editor could not log in"

    def upload(self, kind: str, name: str, body: bytes) -> int:
        """An image or a document, whose name no other has; its number."""
        self._ledger.check(f"{FOLDERS[kind]}/{name}", body)
        given = self._post(f"/admin/{kind}s/multiple/add/", {"title": name}, files={"files[]": (name, body)})
        answer = given.json()
        assert answer["success"], answer
        self._load_links(answer["form"])
        return int(answer["image_id" if kind == "image" else "doc_id"])

    def delete_image(self, number: int, name: str) -> None:
        assert self._post(f"/admin/images/multiple/{number}/delete/", {}).json()["success"]
        self._ledger.forget(f"{FOLDERS['image']}/{name}")

    def look_at_image(self, number: int) -> int:
        """Its page and the picture that the site makes from it; how many files the browser loaded from the storage."""
        self._open(f"/admin/images/{number}/preview/width-120/")
        return self._load_links(self._open(f"/admin/images/{number}/").text)

    def download(self, number: int, name: str) -> None:
        """A document, from where the site sends the browser to."""
        self._load(self._ask("GET", f"/documents/{number}/{name}").headers["Location"])

    def _load_links(self, page: str) -> int:
        links = {html.unescape(link) for link in self._linked.findall(page)}
        for link in links:
            self._load(link)
        return len(links)

    def _load(self, link: str) -> None:
        body = self._ask("GET", link).content
        self._ledger.check(link.removeprefix(self._storage_url).partition("?")[0], body)

    def _open(self, path: str) -> httpx.Response:
        return self._ask("GET", path)

    def _post(self, path: str, fields: Mapping[str, str], **more: Any) -> httpx.Response:
        headers = {"X-CSRFToken": self._http.cookies["csrftoken"], "X-Requested-With": "XMLHttpRequest"}
        return self._ask("POST", path, data=dict(fields), headers=headers, **more)

    def _ask(self, method: str, url: str, **more: Any) -> httpx.Response:
        try:
            reply = self._http.request(method, url, **more)
        except httpx.TransportError as error:
            raise AssertionError(f"{method} {url}: {error!r}") from error
        assert reply.status_code < 400, f"{method} {url}: {reply.status_code} {reply.text[:300]}"
        return reply
