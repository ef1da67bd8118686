# One node. Data lives in /data: mount a volume there, or several and name them in STORAGE_PATH.
#
#     git archive HEAD | docker build -t anvil - && docker run -p 50051:50051 -v anvil-data:/data anvil
#
# `git archive` records the commit for `anvil --version`. `docker build .` works too, but reports the commit as unknown.
# `--target slim` builds an image with only S3, the console and the cluster: see docs/start/quickstart.md.
# `--target minio` builds a replacement for MinIO's image: see docs/start/minio.md.

FROM python:3.14-slim-bookworm AS core-packages
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev libldap-dev libsasl2-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /opt/anvil
RUN python -m venv .venv
COPY requirements requirements
# Source distributions are built with the pinned setuptools. Build isolation would download an unverified one.
RUN .venv/bin/python -m pip install --no-cache-dir --no-deps --require-hashes -r requirements/build.txt
RUN .venv/bin/python -m pip install --no-cache-dir --no-deps --require-hashes --no-build-isolation --use-pep517 \
    -r requirements/base.txt -r requirements/embedded.txt -r requirements/cluster.txt

FROM core-packages AS all-packages
RUN .venv/bin/python -m pip install --no-cache-dir --no-deps --require-hashes --no-build-isolation --use-pep517 \
    -r requirements/relations.txt -r requirements/select.txt -r requirements/extract.txt \
    -r requirements/personaldb.txt -r requirements/tracing.txt -r requirements/redis.txt -r requirements/vault.txt \
    -r requirements/kafka.txt -r requirements/amqp.txt -r requirements/nats.txt -r requirements/mqtt.txt \
    -r requirements/iceberg.txt -r requirements/ldap.txt

FROM core-packages AS slim-packages
COPY deploy/slim-packages.sh /
RUN sh /slim-packages.sh /opt/anvil/.venv

# Anvil has a layer of its own, so that an upgrade does not transfer the packages again.
FROM core-packages AS build
WORKDIR /src
COPY requirements requirements
COPY pyproject.toml README.md LICENSE setup.py ./
COPY anvil anvil
COPY anvil_cli anvil_cli
COPY anvil_durability anvil_durability
COPY anvil_http anvil_http
COPY anvil_site anvil_site
COPY client/anvil client/anvil
COPY control control
COPY dataplane dataplane
COPY gossip gossip
COPY s3gateway s3gateway
# pip's script imports `re` only for the sake of Windows, which would slow down every health check.
RUN /opt/anvil/.venv/bin/python -m pip install --no-cache-dir --no-deps --no-build-isolation --root /installed . \
    && sed -i '/^import re$/d; /= re\.sub(/d' /installed/opt/anvil/.venv/bin/anvil

# Debian 13 has etcd 3.5, and `bookworm` has 3.4. Upgrades of etcd cannot skip a minor version or be undone, so read
# docs/operate/nodes.md before you change the release.
FROM python:3.14-slim-bookworm AS etcd
ARG ETCD_FROM_DEBIAN=trixie
COPY deploy/unpack-etcd.sh /
RUN sh /unpack-etcd.sh "$ETCD_FROM_DEBIAN" /etcd

FROM python:3.14-slim-bookworm AS system
# A new named volume gets the mode of /data, and must be writable with any `--user`. The node's own files are private.
RUN groupadd --gid 10001 anvil && useradd --uid 10001 --gid anvil --home-dir /data --no-create-home anvil \
    && install -d -o anvil -g anvil -m 1777 /data
# curl is for health checks. libnss-unknown gives a name to any uid, such as that of `--user 1000`, because
# PostgreSQL's initdb requires one. It is installed last, because every uid then appears to be taken and no account can
# be added.
RUN apt-get update && apt-get install --yes --no-install-recommends curl \
    && apt-get install --yes --no-install-recommends libnss-unknown && rm -rf /var/lib/apt/lists/*
COPY --from=etcd /etcd/usr/bin/etcd /usr/bin/
COPY --from=etcd /etcd/usr/share/doc/etcd-server/copyright /usr/share/doc/etcd-server/
# The base image has no bytecode for the standard library, and the node's account cannot write it.
RUN python -m compileall -q -x '/(site-packages|tests?|idlelib|tkinter|turtledemo)/' \
    "$(python -c 'import os; print(os.path.dirname(os.__file__))')"
COPY deploy/docker /usr/bin/
# Certificates for MinIO are often mounted in the home of root. Unlike dash, bash replaces itself with the last
# command of `sh -c "mkdir ... && minio server ..."`, so the node receives the stop signal.
RUN chmod 0755 /root /usr/bin/docker-entrypoint.sh /usr/bin/mc && ln -sf bash /bin/sh && mkdir /opt/anvil \
    && for name in /usr/bin/minio /opt/anvil/manage.py; do ln -s /opt/anvil/.venv/bin/anvil "$name"; done
ENV PATH=/opt/anvil/.venv/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    STORAGE_PATH=/data \
    ANVIL_IMAGE_STORAGE_PATH=/data
VOLUME /data
EXPOSE 50051
STOPSIGNAL SIGTERM
HEALTHCHECK --start-period=60s --interval=10s --timeout=6s CMD ["anvil", "healthcheck"]
ENTRYPOINT ["/usr/bin/docker-entrypoint.sh"]
CMD ["anvil", "serve"]

FROM system AS runtime
# ldap-utils brings the OpenLDAP library.
RUN apt-get update && apt-get install --yes --no-install-recommends ldap-utils && rm -rf /var/lib/apt/lists/*
COPY --from=all-packages /opt/anvil /opt/anvil
COPY --from=build /installed/opt/anvil /opt/anvil

FROM system AS slim
COPY --from=slim-packages /opt/anvil/.venv /opt/anvil/.venv
COPY --from=build /installed/opt/anvil /opt/anvil
WORKDIR /opt/anvil
USER anvil
ENV API_LISTEN_ADDR=0.0.0.0:50051 \
    ANVIL_IMAGE_LISTEN_ADDR=0.0.0.0:50051 \
    ANVIL_IMAGE_IS_SLIM=1

# Like MinIO's image, this one starts as root in /, because Docker creates bind mounts for root. Every `anvil` command
# then switches to the account that owns the stores, which is `anvil` by default.
FROM runtime AS minio
ENV ANVIL_IMAGE_DROPS_ROOT=1
EXPOSE 9000

# The default image must remain the last stage. It runs without root and needs no capabilities.
FROM runtime
WORKDIR /opt/anvil
USER anvil
ENV API_LISTEN_ADDR=0.0.0.0:50051 \
    ANVIL_IMAGE_LISTEN_ADDR=0.0.0.0:50051
