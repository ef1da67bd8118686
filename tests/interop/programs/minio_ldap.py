"""Stores an object with minio-py's LDAP credentials and prints it. Arguments: HOST:PORT CA_FILE USER PASSWORD KEY."""

from __future__ import annotations

import io
import sys

import urllib3
from minio import Minio
from minio.credentials import LdapIdentityProvider

address, ca_file, user, password, key = sys.argv[1:]
http = urllib3.PoolManager(ca_certs=ca_file)
provider = LdapIdentityProvider(f"https://{address}", user, password, http_client=http)
client = Minio(address, credentials=provider, http_client=http)
client.put_object("files", key, io.BytesIO(b"from minio-py"), 13)
print(client.get_object("files", key).data.decode())
