# One node. Data lives in /data: mount a volume there, or several and name them in STORAGE_PATH.
#
#     docker build -t anvil . && docker run -p 50051:50051 -v anvil-data:/data anvil

FROM python:3.11-slim AS build
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev libldap-dev libsasl2-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /opt/anvil
RUN python -m venv .venv
COPY requirements requirements
RUN .venv/bin/python -m pip install --no-cache-dir --no-deps --require-hashes \
    -r requirements/build.txt -r requirements/base.txt -r requirements/embedded.txt \
    -r requirements/relations.txt -r requirements/select.txt -r requirements/extract.txt \
    -r requirements/personaldb.txt -r requirements/tracing.txt -r requirements/redis.txt -r requirements/vault.txt \
    -r requirements/brokers.txt -r requirements/cluster.txt
RUN .venv/bin/python -m pip install --no-cache-dir --no-deps --require-hashes --no-build-isolation -r requirements/ldap.txt
COPY pyproject.toml README.md LICENSE manage.py setup.py ./
COPY anvil anvil
COPY anvil_cli anvil_cli
COPY anvil_http anvil_http
COPY anvil_site anvil_site
COPY client/anvil client/anvil
COPY control control
COPY dataplane dataplane
COPY gossip gossip
COPY s3gateway s3gateway
RUN .venv/bin/python -m pip install --no-cache-dir --no-deps --no-build-isolation --editable . \
    && .venv/bin/python -m compileall -q .venv/lib anvil anvil_* client control dataplane gossip s3gateway

FROM python:3.11-slim
# ldap-utils depends on the OpenLDAP library, whose package has a different name in each Debian release.
RUN apt-get update && apt-get install --yes --no-install-recommends ldap-utils && rm -rf /var/lib/apt/lists/*
RUN groupadd --gid 10001 anvil && useradd --uid 10001 --gid anvil --home-dir /data --no-create-home anvil \
    && install -d -o anvil -g anvil -m 0700 /data
COPY --from=build /opt/anvil /opt/anvil
WORKDIR /opt/anvil
USER anvil
ENV PATH=/opt/anvil/.venv/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    STORAGE_PATH=/data \
    API_LISTEN_ADDR=0.0.0.0:50051
VOLUME /data
EXPOSE 50051
STOPSIGNAL SIGTERM
HEALTHCHECK --start-period=60s --interval=10s --timeout=6s CMD ["anvil", "healthcheck"]
CMD ["anvil", "serve"]
