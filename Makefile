# Everything a developer or a CI machine runs. `make` alone lists the main targets, which have a `##` comment.
#
# Needs Python 3.14 (or newer) and make; the benchmark also needs a C compiler. All else is installed below into .venv
# and .venv-interop, from the hashed files under requirements/, and into tests/interop/node_modules from the lock file
# beside it. What is installed is remembered in a stamp file named after the checksum of those files, so a second run
# installs nothing.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

# For a new .venv: the first of these that is optimized, and so serves small requests a fifth faster, or else the first
# that is new enough. .python-version names 3.14 because ONNX Runtime has no build for 3.15.
PYTHONS := python$(file <.python-version) python3 /usr/bin/python3 python3.15
IS_NEW_ENOUGH := -c 'import sys; sys.exit(sys.version_info < (3, 14))'
first_python = $(shell for python in $(PYTHONS); do $$python $(1) 2>/dev/null && command -v $$python && break; done)
PYTHON ?= $(or $(call first_python,-m anvil_site.python_build),$(call first_python,$(IS_NEW_ENOUGH)),python3)
VENV := .venv
INTEROP_VENV := .venv-interop
BIN := $(VENV)/bin
# More arguments for what a target runs: make serve ARGS="--workers 4", make test ARGS="tests/unit -k router"
ARGS ?=

checksum = $(firstword $(shell cat $(1) | cksum))
# The files name every package, so nothing is left to resolve: a release of today cannot come between (pip takes
# `name[extra]` for another package than the pinned `name`).
PIP_INSTALL := -m pip install --quiet --disable-pip-version-check --require-hashes --no-deps
SERVE_FILES := requirements/build.txt requirements/base.txt requirements/embedded.txt \
	requirements/relations.txt requirements/select.txt requirements/extract.txt requirements/personaldb.txt \
	requirements/iceberg.txt
C_SOURCES := $(wildcard anvil_cli/*/*.c dataplane/*/*.c)
MADE := $(VENV)/.made
SERVE_STAMP := $(VENV)/.serve-$(call checksum,$(SERVE_FILES) pyproject.toml setup.py $(C_SOURCES))
DEV_STAMP := $(VENV)/.dev-$(call checksum,requirements/build.txt requirements/dev.txt pyproject.toml setup.py $(C_SOURCES))
INTEROP_STAMP := $(INTEROP_VENV)/.interop-$(call checksum,requirements/interop.txt)
LDAP_STAMP := $(VENV)/.ldap-$(call checksum,requirements/ldap.txt)
NPM_STAMP := tests/interop/node_modules/.made-$(call checksum,$(addprefix tests/interop/,package.json package-lock.json))

PACKAGES := anvil_cli anvil_durability anvil_http anvil_site control dataplane gossip s3gateway
PROTOS := $(wildcard dataplane/native/v1/*.proto)
CLIENT_PROTOS := auth.proto buckets.proto leases.proto links.proto objects.proto search.proto streams.proto uploads.proto watch.proto
CLIENT_PROTOCOL := client/anvil/client/protocol

# Print the main targets
.PHONY: help
help:
	@awk 'BEGIN {FS = ":.*## "} /^[a-z][a-z-]*:.*## / {printf "  make %-15s %s\n", $$1, $$2}' $(firstword $(MAKEFILE_LIST))
	@echo "The Makefile describes the rarer targets, such as clean, coverage and requirements."

# --- Environments -------------------------------------------------------------------------------------------------

# An existing .venv is kept, so it must still work and have the interpreter that the command line names.
ifneq ($(wildcard $(MADE)),)
python_of = $(shell $(1) -c 'import sys; print("Python %d.%d in" % sys.version_info[:2], sys.base_prefix)' 2>/dev/null)
ifeq ($(shell $(BIN)/python -c 'import pip; print("works")' 2>/dev/null),)
$(error The Python of $(VENV) has been removed or upgraded. Remove $(VENV), which holds no data, and run make again)
else ifeq ($(shell $(BIN)/python $(IS_NEW_ENOUGH) && echo yes),)
$(error Anvil needs Python 3.14 or newer, and $(VENV) has $(call python_of,$(BIN)/python). Remove $(VENV), which holds no data, and run make again)
else ifeq ($(origin PYTHON),command line)
ifneq ($(call python_of,$(PYTHON)),$(call python_of,$(BIN)/python))
$(error $(VENV) has $(call python_of,$(BIN)/python). To use $(PYTHON), remove $(VENV), which holds no data)
endif
endif
endif

$(MADE):
	@command -v $(PYTHON) >/dev/null || { echo "$(PYTHON) was not found. Install Python 3.14 or newer, or name it with make PYTHON=/path/to/python3" >&2; exit 1; }
	@$(PYTHON) -c 'import sys; sys.exit(None if sys.version_info >= (3, 14) else "Anvil needs Python 3.14 or newer and found %s at $(PYTHON); name another with make PYTHON=/path/to/python3" % sys.version.split()[0])'
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { echo "$(PYTHON) cannot make a virtual environment. On Debian and Ubuntu: apt-get install python3-venv" >&2; exit 1; }
	@$(PYTHON) -m venv $(VENV)
	@touch $@

$(SERVE_STAMP): | $(MADE)
	@echo "Installing what a node needs into $(VENV) (once) ..."
	@$(BIN)/python requirements/install.py $(SERVE_FILES)
	@rm -f $(VENV)/.serve-* && touch $@

$(DEV_STAMP): | $(MADE)
	@echo "Installing what checks and tests need into $(VENV) (once) ..."
	@$(BIN)/python requirements/install.py requirements/dev.txt
	@rm -f $(VENV)/.dev-* $(VENV)/.serve-* && touch $@ $(SERVE_STAMP)

# python-ldap is compiled against system headers, so only the slow tests need it. The prerequisites keep a parallel make
# from running two pips in one environment.
$(LDAP_STAMP): | $(DEV_STAMP) system-packages
	@echo "Building python-ldap for the LDAP tests in $(VENV) (once) ..."
	@if $(BIN)/python $(PIP_INSTALL) --no-build-isolation -r requirements/ldap.txt; then \
		rm -f $(VENV)/.ldap-* && touch $@; \
	else \
		echo "The LDAP tests will fail: python-ldap needs a C compiler and the headers of Python, OpenLDAP and SASL." >&2; \
	fi

$(INTEROP_STAMP):
	@echo "Installing the S3 clients of the interop tests into $(INTEROP_VENV) (once) ..."
	@$(PYTHON) -m venv $(INTEROP_VENV)
	@$(INTEROP_VENV)/bin/python $(PIP_INSTALL) -r requirements/interop.txt
	@rm -f $(INTEROP_VENV)/.interop-* && touch $@

$(NPM_STAMP): | system-packages
	@if command -v npm >/dev/null; then \
		echo "Installing the S3 clients that npm carries into tests/interop/node_modules (once) ..."; \
		cd tests/interop && npm ci --loglevel=error >/dev/null && touch $(CURDIR)/$@; \
	else \
		echo "The tests of the S3 clients that npm carries need npm, which is not installed." >&2; \
	fi

.PHONY: install
install: $(SERVE_STAMP) ## Make .venv with what a node needs, and the `anvil` command in it

# Make .venv with everything that checks and tests need
.PHONY: install-dev
install-dev: $(DEV_STAMP)

# --- Running ------------------------------------------------------------------------------------------------------

.PHONY: serve
serve: $(SERVE_STAMP) ## Start one node on ./anvil-data with an embedded database (nothing else needed)
	@exec $(BIN)/python manage.py anvil_serve $(ARGS)

.PHONY: cluster
cluster: $(SERVE_STAMP) ## Start three nodes with one database on this machine, to try a cluster: ARGS="--help"
	@exec $(BIN)/python -m anvil_site.local_cluster $(ARGS)

# --- Checking -----------------------------------------------------------------------------------------------------

.PHONY: check
check: $(DEV_STAMP) ## Style, types, import rules, migrations, system checks, the manual, tidy tests
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy $(PACKAGES) client/anvil docs/generator benchmarks/bench benchmarks/sweep deploy/release
	$(BIN)/lint-imports --no-cache
	cd client && ../$(BIN)/lint-imports --no-cache
	$(BIN)/python -W ignore::RuntimeWarning manage.py makemigrations --check --dry-run
	$(BIN)/python manage.py check
	$(BIN)/mkdocs build --strict
	$(BIN)/pytest -q tests/tidy

.PHONY: format
format: $(DEV_STAMP) ## Format the code and fix what the linter can fix
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

# Install the Debian packages that the slow tests need
.PHONY: system-packages
system-packages:
	@.ci/system-packages

# MinIO, its client mc, SeaweedFS and Garage: tests/support/programs/other_stores.py starts them.
OTHER_STORES := minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41 seaweedfs=4.18 garage=2.2.0 vault=2.0.1 traefik=3.7.1
OTHER_STORES_STAMP := .cache/other-stores/.made-$(firstword $(shell echo $(OTHER_STORES) | cksum))

$(OTHER_STORES_STAMP):
	@if command -v micromamba >/dev/null; then \
		echo "Installing MinIO, SeaweedFS, Garage and Vault into $(@D) (once) ..."; \
		rm -rf $(@D); \
		micromamba create --quiet --yes --prefix $(CURDIR)/$(@D) --override-channels --channel conda-forge $(OTHER_STORES); \
		touch $@; \
	else \
		echo "micromamba is not installed: tests skip MinIO, SeaweedFS, Garage and Vault unless they are on PATH." >&2; \
	fi

# The oldest MinIO of conda-forge, for the tests that import its volumes.
OLD_MINIO_STAMP := .cache/old-minio/.made

$(OLD_MINIO_STAMP): | $(OTHER_STORES_STAMP)
	@if command -v micromamba >/dev/null; then \
		rm -rf $(@D); \
		micromamba create --quiet --yes --prefix $(CURDIR)/$(@D) --override-channels --channel conda-forge minio-server=2023.08.23.10.07.06; \
		touch $@; \
	fi

# A distribution's PostgreSQL, for the test that moves a node's data between builds.
POSTGRES_STAMP := .cache/postgresql/.made

$(POSTGRES_STAMP):
	@if command -v micromamba >/dev/null; then \
		rm -rf $(@D); \
		micromamba create --quiet --yes --prefix $(CURDIR)/$(@D) --override-channels --channel conda-forge postgresql=18 pgvector; \
		touch $@; \
	else \
		echo "micromamba is not installed: tests skip other builds of PostgreSQL unless DISTRIBUTION_POSTGRES names one." >&2; \
	fi

# Install MinIO, SeaweedFS, Garage and Vault from conda-forge for the tests (needs micromamba)
.PHONY: other-stores
other-stores: $(OTHER_STORES_STAMP)

# A file's tests stay together, and the files keep their order. Both suites end with short files, so no process idles long.
BY_FILE := --dist loadfile --no-loadscope-reorder
IN_PARALLEL := -n 2 $(BY_FILE)
# Slow tests spend much of their time waiting for leases, elections and drives, so two cores carry three of them.
SLOW_IN_PARALLEL := -n 3 $(BY_FILE)

# tests/support/tiers.py marks every test outside these directories as slow. Naming them saves importing the other tiers.
# `make test` leaves tests/tidy to `make check`.
QUICK_TIERS := tests/conformance tests/property tests/tidy tests/unit
SLOW_TEST_TOOLS := $(INTEROP_STAMP) $(NPM_STAMP) $(OTHER_STORES_STAMP) $(OLD_MINIO_STAMP) $(LDAP_STAMP) $(POSTGRES_STAMP) system-packages
SLOW_PATHS_IN_ARGS := $(filter-out $(addsuffix %,$(QUICK_TIERS)),$(filter tests tests/%,$(ARGS:./%=%)))

.PHONY: test
test: $(DEV_STAMP) $(if $(SLOW_PATHS_IN_ARGS),$(SLOW_TEST_TOOLS)) ## Run the quick tests, or any that you name: ARGS="tests/unit -k router"
ifdef ARGS
	$(BIN)/pytest $(ARGS)
else
	$(BIN)/pytest $(IN_PARALLEL) -m "not slow" --durations=20 --durations-min=2 $(filter-out tests/tidy,$(QUICK_TIERS))
endif

# Install the clients and programs that the slow tests need
.PHONY: test-tools
test-tools: $(SLOW_TEST_TOOLS)

# `make proof` runs the proofs. Their tests that are marked `long` also run with the long tests.
WITH_PROOFS := -o "python_files=test_*.py proof_of_*.py"
# Each run of the slow tests includes one slice of the long tests: that of the commit, unless SLICE names another.
SLOW_SLICE = $(or $(SLICE),$(shell git rev-parse HEAD 2>/dev/null),0)
# The slow tests keep their files in memory if there is room.
SLOW_PYTEST := directory="$$($(BIN)/python -m tests.support.temporary_files)" && TMPDIR="$$directory" $(BIN)/pytest

.PHONY: test-slow
test-slow: $(DEV_STAMP) test-tools ## Run the slow tests and a slice of the long ones, after installing the programs that they need
ifdef ARGS
	$(if $(SLICE),$(error With ARGS, this target runs no long tests. Omit SLICE, or use `make test-long`))
	$(SLOW_PYTEST) -m "slow and not long" $(ARGS)
else
	$(SLOW_PYTEST) $(SLOW_IN_PARALLEL) $(WITH_PROOFS) -m slow --slice $(SLOW_SLICE) --durations=40 --durations-min=5
endif

.PHONY: test-long
test-long: $(DEV_STAMP) test-tools ## Run all long tests and short proofs, or one slice of them: SLICE=7
	$(SLOW_PYTEST) $(SLOW_IN_PARALLEL) $(WITH_PROOFS) -m long $(if $(SLICE),--slice $(SLICE)) --durations=20 $(ARGS)

COVERAGE := .cache/coverage

# Each Python process that inherits COVERAGE_PROCESS_START measures itself. The report is written after a failure too.
# Report branch coverage, subprocesses included, and overlap of test files: ARGS=tests/conformance
.PHONY: coverage
coverage: $(DEV_STAMP) test-tools
	rm -rf $(COVERAGE) && mkdir -p $(COVERAGE)
	export COVERAGE_ROOT=$(CURDIR); status=0; \
	COVERAGE_PROCESS_START=$(CURDIR)/pyproject.toml $(BIN)/pytest -p tests.support.coverage_contexts \
		$(IN_PARALLEL) -m "not long" --ignore tests/tidy $(ARGS) || status=$$?; \
	$(BIN)/coverage combine --quiet; \
	$(BIN)/coverage report --skip-covered --sort=cover; \
	$(BIN)/python -m tests.coverage_overlap $(COVERAGE)/data; \
	$(BIN)/coverage html; \
	exit $$status

# Atheris needs nothing of ours and nothing of ours needs it: a directory of its own, only on the path of `make fuzz`.
FUZZ_PACKAGES := .cache/fuzz-packages-$(call checksum,requirements/fuzz.txt)
SECONDS ?= 60

$(FUZZ_PACKAGES):
	@$(BIN)/python $(PIP_INSTALL) --only-binary :all: --target $@ -r requirements/fuzz.txt \
		|| { echo "No wheel of atheris for this platform: searching without coverage." >&2; mkdir -p $@; }

.PHONY: fuzz
fuzz: $(DEV_STAMP) $(FUZZ_PACKAGES) ## Search for inputs that break a parser: make fuzz SECONDS=60 (each), ARGS="--help"
	PYTHONPATH=$(FUZZ_PACKAGES) $(BIN)/python -m tests.fuzz --seconds $(SECONDS) $(ARGS)

REST_FUZZ_VENV := .cache/rest-fuzz-$(call checksum,requirements/rest-fuzz.txt)

$(REST_FUZZ_VENV):
	@$(PYTHON) -m venv $@ && $@/bin/python $(PIP_INSTALL) -r requirements/rest-fuzz.txt || { rm -rf $@; exit 1; }

# Other servers to start and measure in turns with ours: make bench PEERS=minio,juicefs=/path/to/juicefs,seaweedfs
PEERS ?=

# Some systems put the host's name into the environment as NAME.
BENCHMARK := $(or $(if $(filter command line,$(origin NAME)),$(NAME)),bench)
BENCH_STAMP := $(if $(filter bench limits list profile,$(BENCHMARK)),$(SERVE_STAMP),$(DEV_STAMP))
BENCH_TOOLS := $(if $(filter compression-cost iceberg-speed move-cost pack-cost rebuild-speed sweep,$(BENCHMARK)),other-stores)

.PHONY: bench
bench: $(BENCH_STAMP) $(BENCH_TOOLS) ## Measure a fresh node (PEERS=minio adds others), or run the benchmark NAME; NAME=list lists them
	@$(BIN)/python -m benchmarks "$(BENCHMARK)" $(if $(PEERS),--peers $(PEERS)) $(ARGS)

# A commit, tag or branch; by default `upgrade` takes all of tests/upgrade/releases.txt, and the others the latest.
FROM ?=
.PHONY: upgrade
upgrade: $(DEV_STAMP) other-postgres other-stores system-packages ## Fill a node of each released version, upgrade it, compare everything; of one: FROM=cf1e570
	for release in $(or $(FROM),$$(awk '/^[0-9a-f]/ {print $$1}' tests/upgrade/releases.txt)); do \
		STRICT_SKIPS=1 UPGRADE_FROM=$$release UPGRADE_STORES=6,1 $(BIN)/pytest -q tests/upgrade $(ARGS); done

# Install conda-forge's PostgreSQL for the upgrade tests (needs micromamba)
.PHONY: other-postgres
other-postgres: $(POSTGRES_STAMP)
	@test -d "$${DISTRIBUTION_POSTGRES:-.cache/postgresql/bin}" \
		|| { echo "Install micromamba, or name PostgreSQL's bin directory in DISTRIBUTION_POSTGRES." >&2; exit 2; }

# A virtual environment with Wagtail, made where there is none.
WAGTAIL ?= .cache/wagtail-$(call checksum,tests/upgrade/wagtail.txt)

$(WAGTAIL):
	@$(PYTHON) -m venv $@ && $@/bin/python $(PIP_INSTALL) -r tests/upgrade/wagtail.txt || { rm -rf $@; exit 1; }

CONTAINER_TOOLS := .cache/container-tools
CONTAINER_PACKAGES := aardvark-dns buildah catatonit conntrack containerd containernetworking-plugins debootstrap iproute2 \
	iptables netavark podman qemu-user-static runc

$(CONTAINER_TOOLS):
	micromamba create --quiet --yes --prefix $(CURDIR)/$@ --override-channels --channel conda-forge \
		coredns docker-compose etcd kubernetes-client kubernetes-helm kubernetes-node kubernetes-server

# Debian's packages register services and emulators with the system, so installing them is left to the user.
# Install Kubernetes, Helm and Compose for the container proofs (needs micromamba)
.PHONY: container-tools
container-tools: $(CONTAINER_TOOLS)
	@dpkg --status $(CONTAINER_PACKAGES) >/dev/null 2>&1 \
		|| { echo "Run: apt-get install --no-install-recommends $(CONTAINER_PACKAGES)" >&2; exit 1; }

# A mistyped name must not install anything.
KNOWN_PROOF := $(if $(NAME),$(filter $(NAME),$(shell $(PYTHON) -c 'from tests.proofs import PROOFS; print(*PROOFS)')))
# What a proof needs besides the Python packages, unless that is `test-tools`.
TOOLS_OF_arm64 := container-tools
TOOLS_OF_containers := container-tools
TOOLS_OF_media := test-tools $(WAGTAIL)
TOOLS_OF_postgres-builds := other-postgres
TOOLS_OF_rest-fuzz := $(REST_FUZZ_VENV)
TOOLS_OF_rolling-upgrade := system-packages
PROOF_TOOLS := $(or $(TOOLS_OF_$(KNOWN_PROOF)),$(if $(filter-out conformance php pythons ruby simulation,$(KNOWN_PROOF)),test-tools))

.PHONY: proof
proof: $(DEV_STAMP) $(PROOF_TOOLS) ## Run a proof: make proof NAME=model; without NAME, list them
	@UPGRADE_FROM=$(FROM) WAGTAIL=$(WAGTAIL) SCHEMATHESIS=$(REST_FUZZ_VENV)/bin/st $(BIN)/python -m tests.proofs "$(NAME)" $(ARGS)

# --- Packages -----------------------------------------------------------------------------------------------------

# Steps run side by side, so all their tools are installed first. Helm is among those for the containers.
.PHONY: checklist
checklist: $(DEV_STAMP) test-tools other-postgres container-tools ## Test a commit for a release, and build its artifacts into dist/ (as root): ARGS="--help"
	@PATH="$$PATH:$(CURDIR)/$(CONTAINER_TOOLS)/bin" $(BIN)/python -m deploy.release.checklist $(ARGS)

# Build all artifacts into dist/ with checksums, and try each (as root): ARGS="--help"
.PHONY: release
release: $(DEV_STAMP)
	@$(BIN)/python -m deploy.release $(ARGS)

.PHONY: deb
deb: ## Build a Debian package of the node in dist/, for the Debian or Ubuntu that this runs on
	PYTHON=$(PYTHON) deploy/debian/build

# Install the newest package of dist/ in a layer above this system, use its node, remove it (as root)
.PHONY: try-deb
try-deb:
	deploy/debian/try "$$(ls -t dist/anvil_*.deb | head -1)"

# --- Generating ---------------------------------------------------------------------------------------------------

.PHONY: generate
generate: version docs openapi schema blocking-client proto ## Update the generated files; or one kind: make docs, openapi, schema, proto, blocking-client, version

# Copy the version in anvil_site/__init__.py to the client and the Helm chart
.PHONY: version
version: $(DEV_STAMP)
	$(BIN)/python -m deploy.release.versions

# Generate the reference pages from the tables in the code
.PHONY: docs
docs: $(DEV_STAMP)
	PYTHONPATH=client $(BIN)/python -m docs.generator

.PHONY: manual
manual: $(DEV_STAMP) ## Serve the manual, with navigation and search, at http://127.0.0.1:8000
	$(BIN)/mkdocs serve $(ARGS)

# Retake the console screenshots in docs/images with Chromium
.PHONY: screenshots
screenshots: $(DEV_STAMP) system-packages
	$(BIN)/pytest -q tests/browser/screenshots.py

# Generate docs/reference/openapi.yaml from the REST views
.PHONY: openapi
openapi: $(DEV_STAMP)
	$(BIN)/python manage.py spectacular --validate --fail-on-warn --file docs/reference/openapi.yaml

# Regenerate the SQL that a first start loads instead of running every migration
.PHONY: schema
schema: $(DEV_STAMP)
	$(BIN)/python -m anvil_site.generate_schema

# Generate the blocking Python client from the asyncio client
.PHONY: blocking-client
blocking-client: $(DEV_STAMP)
	$(BIN)/python client/generate_blocking.py

# Compile the native API's .proto files, for the node and for the client
.PHONY: proto
proto: $(DEV_STAMP)
	$(BIN)/python -m grpc_tools.protoc -I . --python_out=. --pyi_out=. --grpc_python_out=. $(PROTOS)
	mkdir -p .cache/proto
	for name in $(CLIENT_PROTOS); do \
		sed 's|^import "dataplane/native/v1/|import "|' dataplane/native/v1/$$name > .cache/proto/$$name; done
	$(BIN)/python -m grpc_tools.protoc -I .cache/proto --include_imports \
		--descriptor_set_out=$(CLIENT_PROTOCOL)/v1.binpb --pyi_out=$(CLIENT_PROTOCOL) $(CLIENT_PROTOS)

UV_COMPILE := $(BIN)/uv pip compile --quiet --universal --python-version 3.14 --generate-hashes

# Compile requirements/*.in and npm's lock file; ARGS="--upgrade" takes newer versions
.PHONY: requirements
requirements: $(DEV_STAMP)
	$(UV_COMPILE) $(ARGS) -o requirements/build.txt requirements/build.in
	$(UV_COMPILE) $(ARGS) -o requirements/base.txt requirements/base.in
	for name in embedded relations select extract personaldb redis ldap vault cluster kafka amqp nats mqtt; do \
		$(UV_COMPILE) $(ARGS) -c requirements/base.txt -o requirements/$$name.txt requirements/$$name.in; done
	$(UV_COMPILE) $(ARGS) -c requirements/base.txt -c requirements/relations.txt -o requirements/embeddings.txt requirements/embeddings.in
	$(UV_COMPILE) $(ARGS) $(patsubst %,-c requirements/%.txt,base relations select vault) -o requirements/iceberg.txt requirements/iceberg.in
	$(UV_COMPILE) $(ARGS) -c requirements/base.txt -c requirements/relations.txt -o requirements/tracing.txt requirements/tracing.in
	$(UV_COMPILE) $(ARGS) -c requirements/base.txt -c requirements/embedded.txt -c requirements/relations.txt -c requirements/select.txt -c requirements/extract.txt -c requirements/embeddings.txt -c requirements/redis.txt -c requirements/personaldb.txt -c requirements/tracing.txt -c requirements/vault.txt -c requirements/iceberg.txt -c requirements/cluster.txt $(patsubst %,-c requirements/%.txt,kafka amqp nats mqtt) -o requirements/dev.txt requirements/dev.in
	$(UV_COMPILE) $(ARGS) -o requirements/interop.txt requirements/interop.in
	$(UV_COMPILE) $(ARGS) -o requirements/fuzz.txt requirements/fuzz.in
	$(UV_COMPILE) $(ARGS) -o requirements/rest-fuzz.txt requirements/rest-fuzz.in
	$(UV_COMPILE) $(ARGS) -o tests/upgrade/wagtail.txt tests/upgrade/wagtail.in
	cd tests/interop && npm $(if $(findstring --upgrade,$(ARGS)),update,install) --package-lock-only

# Remove what the tools made; keeps .venv, data and every anvil-data directory
.PHONY: clean
clean:
	rm -rf build client/build .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis .cache ./*.egg-info client/*.egg-info
	find . -name __pycache__ -type d -not -path './.venv*' -prune -exec rm -rf {} +
