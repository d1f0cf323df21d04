# The two commands of the README, and the other tiers of tests. Each makes the virtual environment and installs what
# it needs. Where local hosts cannot be made, `demo` and `test-programs` install no system package, do what is possible,
# and say what they left out.
VENV := .venv
BIN := $(VENV)/bin
LAB := demo
PYTHON ?= $(shell sh tests/helpers/tiers/find-python.sh)
SYSTEM_PYTHON := $(or $(wildcard /usr/bin/python3),python3)
REQUIRE_PYTHON = "$(PYTHON)" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null || \
	{ echo "Python 3.15 is missing. To install it into $(VENV), run: make python" >&2; exit 1; }
# Every package is pinned, so that somebody else's release breaks no checkout. UNPINNED=1 installs today's newest ones.
PINS := $(if $(UNPINNED),,--constraint constraints.txt)
BUILD_PINS := $(PINS:--constraint=--build-constraint)
# Python compiles what it imports. pip would compile everything, which takes a third of its time.
# The second --quiet hides the notices of setuptools about editable installations.
INSTALL := $(BIN)/pip install --quiet --quiet --no-compile $(PINS) $(BUILD_PINS) --editable
MAKE_VENV := -m tests.helpers.tiers.make_venv
PYTEST := $(BIN)/pytest --durations=15
# Sets of strings have the same order in every run, and so have the simulations. `make fuzz` tries other orders.
UNIT_TESTS := PYTHONHASHSEED=0 $(PYTEST) tests/unit
ONE_APP := tests/integration/apps/test_demo.py
HOSTS_NEED := $(shell sh tests/helpers/tiers/why-no-hosts.sh)
REPORTS := $(VENV)/reports
# With COMPLETE=1, as in CI, a skipped test is a failure.
LEFT_OUT := $(BIN)/python -m tests.helpers.tiers.left_out $(if $(COMPLETE),--complete)
# The oldest Python that the runtime supports, which is Debian 12's, and a second virtual environment with it.
HOST_VERSION := 3.11
HOST_PYTHON ?= $(or $(wildcard /usr/bin/python$(HOST_VERSION)),python$(HOST_VERSION))
HOST_VENV := $(VENV)/hosts
FOR_HOSTS := chromium vagrant prometheus prometheus-alertmanager
FOR_VIRTUAL_MACHINES := vagrant-libvirt libvirt-daemon-system libvirt-clients qemu-system-x86 qemu-utils dnsmasq-base \
	e2fsprogs fdisk grub-common grub-pc-bin
# With it, every pytest worker would compile the tests again, and every command of an earlier release its modules.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: demo demo-down test app-and-unit unit test-runtime unit-with-needs test-programs test-hosts test-slow compiled system fuzz
.PHONY: lint lint-style lint-types lint-runtime-types lint-roles bench bench-runtime chaos coverage mutants docs constraints python clean

ifneq ($(HOSTS_NEED),)
demo: $(VENV)/.dev
	@echo "This machine cannot make hosts: they need $(HOSTS_NEED)."
	@$(BIN)/python -m tests.helpers.tiers.demo_without_hosts up build/$(LAB)

demo-down: $(VENV)/.dev
	@$(BIN)/python -m tests.helpers.tiers.demo_without_hosts down build/$(LAB)
else
# The hosts are new and on this machine, so nobody has to compare their keys.
demo: system $(VENV)/.dev  ## The README's inventory on five local hosts behind a proxy, with the guide's nginx app
	$(BIN)/python -m tests.helpers.tiers.demo up $(LAB)
	@cat $(LAB).yaml
	$(BIN)/mesosctl hosts trust $(LAB).yaml --yes
	$(BIN)/mesosctl bootstrap $(LAB).yaml --yes
	$(BIN)/mesosctl start-cluster $(LAB).yaml
	$(BIN)/mesosctl lab load --name $(LAB) nginx
	$(BIN)/mesosctl app apply -i $(LAB).yaml examples/nginx.json
	$(BIN)/mesosctl verify $(LAB).yaml
	@$(BIN)/python -m tests.helpers.tiers.demo show $(LAB)
	@echo "Look around with: $(BIN)/mesosctl status $(LAB).yaml. Remove the hosts with: make demo-down"

demo-down: $(VENV)/.dev
	$(BIN)/python -m tests.helpers.tiers.demo down $(LAB)
endif

# It needs neither root, system packages, Docker nor the history. mypy runs beside the tests with a low priority, so that
# it uses the time in which they wait.
test: lint-style  ## The same for everybody: ruff, mypy, the unit tests, and one app on the real runtime
	@$(MAKE) --no-print-directory --jobs=2 lint-types app-and-unit NICE=nice
	@$(LEFT_OUT) $(REPORTS)/unit.xml $(REPORTS)/app.xml
	@echo "make test has passed. The other tiers are described in tests/README.md:"
	@echo "  make test-programs   real programs on this machine; as root also the README's cluster"
	@echo "  make test-hosts      what can lose data or quorum, on local hosts; needs root"
	@echo "  make test-slow       long scenarios, other systems and versions; needs root"

# The app comes first, because it leaves a core idle, which mypy can use.
app-and-unit: $(VENV)/.dev
	$(BIN)/pytest --quiet --junitxml $(REPORTS)/app.xml $(ONE_APP)
	@$(MAKE) --no-print-directory unit

unit: $(VENV)/.dev  ## The unit tests that need nothing of the machine
	$(UNIT_TESTS) -n auto --exitfirst -m 'not needs and not slow' --junitxml $(REPORTS)/unit.xml

test-runtime: lint-runtime-types $(HOST_VENV)/.ready  ## mypy and the runtime's unit tests on the hosts' Python
	tests=$$($(BIN)/python -m tests.helpers.tiers.runtime_tests) && PYTHONHASHSEED=0 PYTHONPATH=$(CURDIR) \
		$(HOST_VENV)/bin/pytest --quiet $$tests -n $(or $(WORKERS),auto) -m 'not needs and not slow' \
		-p no:cacheprovider --junitxml $(REPORTS)/runtime.xml
	@$(LEFT_OUT) $(REPORTS)/runtime.xml

unit-with-needs: $(VENV)/.ready
	$(UNIT_TESTS) --quiet -m 'needs and not slow' --junitxml $(REPORTS)/unit-with-needs.xml

# The tests on loopback mostly wait for other programs, so there are more workers than cores.
test-programs: export MESOSCTL_TESTS_ALL_CASES = 1
test-programs: $(if $(HOSTS_NEED),,system) compiled  ## ansible-lint, the manual's site, what needs root or programs, and the README's cluster
	@$(MAKE) --no-print-directory --jobs=2 --output-sync lint-roles unit-with-needs docs
	$(PYTEST) -n 4 -m 'not hosts and not slow' --junitxml $(REPORTS)/loopback.xml --ignore tests/unit --ignore $(ONE_APP) tests
	@$(LEFT_OUT) $(REPORTS)/unit-with-needs.xml $(REPORTS)/loopback.xml

# Chromium drops its requests whenever a network interface appears, so the pages are tested after the labs.
test-hosts: system compiled  ## What can lose data or quorum, on real hosts; the RHEL stand-in, Vagrant, Ansible, the pages
	sh tests/helpers/tiers/install-system-packages.sh $(FOR_HOSTS)
	$(PYTEST) -n 2 -m 'hosts and not slow and not browser' --junitxml $(REPORTS)/hosts.xml --ignore tests/unit tests
	$(PYTEST) -n 3 -m 'browser and not slow' --junitxml $(REPORTS)/browser.xml tests/integration
	@$(LEFT_OUT) $(REPORTS)/hosts.xml $(REPORTS)/browser.xml

# It continues where a run of the same commit stopped. AGAIN=1, as in CI, also runs what has passed.
test-slow: export MESOSCTL_TESTS_ALL_CASES = 1
test-slow: export MESOSCTL_TESTS_NEWEST_PYTHON = $(abspath $(VENV))/python-latest/bin/python
test-slow: system compiled  ## Everything else; PART=feature, PART=matrix or a subject of tests/helpers/tiers/slow_parts.py for some of it
	sh tests/helpers/tiers/install-system-packages.sh $(FOR_HOSTS) btrfs-progs createrepo-c dnf docker-registry golang-go gpg \
		krb5-admin-server krb5-kdc krb5-user libnss3-tools musl-tools rpm user-mode-linux xfsprogs \
		$(if $(filter vagrant matrix,$(or $(PART),matrix)),$(FOR_VIRTUAL_MACHINES))
	$(BIN)/python -m tests.helpers.tiers.install_python $(VENV)/python-latest
	PYTHONHASHSEED=0 $(BIN)/python -m tests.helpers.tiers.slow_run $(if $(AGAIN),--again) $(if $(COMPLETE),--complete) $(PART)

# Programs that tests start as another user cannot write bytecode, so each of them would compile its modules.
compiled: $(VENV)/.ready
	$(BIN)/python -m compileall -q -j 0 mesosctl tests

# The releases' simulation passes or fails on fixed seeds, so it keeps the order of sets. Its fresh seeds only report.
fuzz: $(VENV)/.ready  ## The unit tests with generated cases that are new each time
	MESOSCTL_TESTS_BY_CHANCE=1 $(UNIT_TESTS)/marathon/releases
	MESOSCTL_TESTS_BY_CHANCE=1 $(BIN)/pytest tests/unit --ignore tests/unit/marathon/releases

# Python measures branches with sys.monitoring, which hardly slows the tests. A failed test still leaves a report.
coverage: TESTS = tests/unit -m 'not needs and not slow'
coverage: $(VENV)/.dev  ## The lines and branches that the unit tests reach; TESTS="pytest's arguments" for other tests
	$(BIN)/pip install --quiet --no-compile $(PINS) --group coverage
	rm -rf build/coverage
	PYTHONHASHSEED=0 $(BIN)/pytest --quiet -n $(or $(WORKERS),auto) $(TESTS) --cov \
		--cov-report html:build/coverage --cov-report json:build/coverage/report.json; \
		status=$$?; $(BIN)/python -m tests.helpers.tiers.coverage_table build/coverage/report.json && exit $$status

# Each commit gets a copy, which keeps the record of the lines that each test reaches for further samples.
mutants: COPY = build/mutants/$(shell git rev-parse --short HEAD)
mutants: $(VENV)/.dev  ## How many broken safety rules the unit tests of the last commit notice; SEED=1 SKIP=0 SIZE=100
	$(BIN)/pip install --quiet --no-compile $(PINS) --group mutation
	mkdir -p $(COPY)
	git archive HEAD | tar --extract --directory $(COPY)
	cd $(COPY) && PYTHONHASHSEED=0 PYTHONPATH=$$PWD $(abspath $(BIN))/python -m tests.mutation \
		$(if $(SEED),--seed $(SEED)) $(if $(SKIP),--skip $(SKIP)) $(if $(SIZE),--size $(SIZE))

lint: lint-style $(VENV)/.ready
	$(MAKE) --no-print-directory --jobs=2 --output-sync lint-types lint-runtime-types lint-roles

lint-style: $(VENV)/.dev
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .

lint-types: $(VENV)/.dev
	$(NICE) $(BIN)/mypy

# ruff notices newer syntax, but not a newer function of the standard library.
lint-runtime-types: $(VENV)/.dev
	$(BIN)/mypy --python-version $(HOST_VERSION) --package mesosctl.runtime --package mesosctl.shared

lint-roles: $(VENV)/.ready
	LC_ALL=C.UTF-8 PATH=$(CURDIR)/$(BIN):$$PATH $(BIN)/ansible-lint --offline roles

# The peers get an environment without mesosctl, because pyinfra needs an older Paramiko.
bench: system $(VENV)/.ready bench-runtime  ## Speed beside ansible-core, pyinfra and plain ssh, and that of the runtime
	$(PYTHON) -m venv $(VENV)/peers
	$(VENV)/peers/bin/pip install --quiet 'ansible-core>=2.22' 'pyinfra>=3.0'
	$(BIN)/python -m tests.bench.cluster --json bench-cluster.json
	$(BIN)/python -m tests.bench --peers $(VENV)/peers/bin --json bench.json
	$(BIN)/python -m tests.bench.commands --json bench-commands.json
	$(BIN)/python -m tests.bench.volume_export
	$(BIN)/python -m tests.bench.backup_pause

NOMAD ?= $(or $(shell command -v nomad),$(VENV)/nomad/bin/nomad)

$(VENV)/nomad/bin/nomad: | $(VENV)/.ready
	@command -v micromamba >/dev/null || { echo "Nomad is missing: put nomad on PATH, or micromamba to install it from conda-forge. NOMAD=none leaves it out." >&2; exit 1; }
	micromamba create --yes --quiet --prefix $(abspath $(VENV))/nomad --override-channels --channel conda-forge nomad

bench-runtime: system $(VENV)/.ready $(filter-out none,$(NOMAD))  ## Speed of the bundled runtime: beside Nomad, and with simulated agents
	$(BIN)/python -m tests.bench.beside_nomad --nomad $(NOMAD) --json bench-nomad.json
	$(BIN)/python -m tests.bench.failover --nomad $(NOMAD) --json bench-failover.json
	$(BIN)/python -m tests.bench.lost_host --nomad $(NOMAD) --json bench-lost-host.json
	$(BIN)/python -m tests.bench.tasks --json bench-tasks.json
	$(BIN)/python -m tests.bench.app --json bench-app.json
	$(BIN)/python -m tests.bench.state
	$(BIN)/python -m tests.bench.master --json bench-master.json
	$(BIN)/python -m tests.bench.marathon --json bench-marathon.json
	$(BIN)/python -m tests.bench.health --json bench-health.json
	$(BIN)/python -m tests.bench.controllers
	$(BIN)/python -m tests.bench.limits

chaos: system $(VENV)/.ready  ## What faults do to a cluster that works meanwhile; FAULTS="kill-master disk-agent" for some
	sh tests/helpers/tiers/install-system-packages.sh libfaketime
	$(BIN)/python -m tests.chaos --json chaos.json $(FAULTS)
	$(if $(FAULTS),,$(BIN)/python -m tests.chaos.outages)
	$(if $(FAULTS),,$(BIN)/python -m tests.chaos.cuts)

# A broken link or anchor is a warning, and a warning fails the build.
docs: $(VENV)/.dev $(VENV)/docs/.ready  ## The manual as a site with navigation, search and the full reference, in build/site
	$(BIN)/python -m tests.helpers.reference_pages build/pages/docs/reference
	$(VENV)/docs/bin/sphinx-build --quiet --fresh-env --fail-on-warning --conf-dir docs/site --doctree-dir build/doctrees . build/site
	@echo "Open build/site/index.html in a browser."

$(VENV)/docs/.ready: pyproject.toml constraints.txt
	@$(REQUIRE_PYTHON)
	$(PYTHON) $(MAKE_VENV) $(VENV)/docs $(PINS)
	$(VENV)/docs/bin/pip install --quiet --no-compile $(PINS) --group docs
	touch $@

# uv gets its own environment, because the old pins may contradict a changed pyproject.toml. setuptools builds mesosctl.
constraints:  ## Renew constraints.txt with today's newest packages
	@$(REQUIRE_PYTHON)
	$(PYTHON) $(MAKE_VENV) $(VENV)/uv uv
	echo setuptools | $(VENV)/uv/bin/uv pip compile pyproject.toml - --extra test --group docs --group runtime-tests --group coverage --group mutation \
		--universal --python-version 3.15 --upgrade --quiet --no-annotate --custom-compile-command 'make constraints' --output-file constraints.txt

# The system's older Python only runs the installer.
python: INSTALLER = $(VENV)/python-installer
python:  ## Install Python 3.15 from conda-forge into .venv/python; needs no root
	@$(SYSTEM_PYTHON) -c 'import ensurepip' 2>/dev/null || { echo "python3-venv is missing: apt-get install python3-venv" >&2; exit 1; }
	$(SYSTEM_PYTHON) $(MAKE_VENV) $(INSTALLER) $(PINS) py-rattler
	$(INSTALLER)/bin/python -m tests.helpers.tiers.install_python $(VENV)/python $$(cat .python-version)
	rm -rf $(INSTALLER)

system:
	@sh tests/helpers/tiers/install-system-packages.sh

# Hosts get the operator's versions of the runtime's libraries, so this fails if a pinned one drops the hosts' Python.
# rpds-py has done so, but only the tests' jsonschema needs it.
$(HOST_VENV)/.ready: pyproject.toml constraints.txt
	@command -v $(HOST_PYTHON) >/dev/null || { echo "Python $(HOST_VERSION) is missing. On Debian 12, run: apt-get install python3-venv. Elsewhere, give its path as HOST_PYTHON." >&2; exit 1; }
	$(HOST_PYTHON) $(MAKE_VENV) $(HOST_VENV) $(PINS)
	grep -v '^rpds-py=' constraints.txt >$(HOST_VENV)/constraints.txt
	$(HOST_VENV)/bin/pip install --quiet --no-compile $(PINS:constraints.txt=$(HOST_VENV)/constraints.txt) --group runtime-tests
	touch $@

$(VENV)/.ready: $(VENV)/.dev
	$(INSTALL) '.[test]'
	touch $@

# pip uses one core. Another one meanwhile compiles the modules, which each pytest worker would otherwise do.
# Test modules are left out, because pytest compiles its own version of them.
$(VENV)/.dev: pyproject.toml constraints.txt
	@$(REQUIRE_PYTHON)
	@$(PYTHON) -c 'import ensurepip' 2>/dev/null || { echo "Python has no module venv. Install it with: apt-get install python3.15-venv" >&2; exit 1; }
	$(PYTHON) $(MAKE_VENV) $(VENV) $(PINS)
	$(BIN)/python -m compileall -qq -x /test_ mesosctl tests/helpers tests/unit & $(INSTALL) '.[dev]' && wait
	touch $@

clean:
	rm -rf $(VENV)
