---
# Only unit-tests runs by default. The other jobs would wait for runners of your own, so each kind is switched on by a
# variable with the value true, under Settings > CI/CD > Variables:
#
#   MESOSCTL_VAGRANT_RUNNER    you have a runner with the tag vagrant
#   MESOSCTL_PRIVATE_RUNNER    you have a runner with the tag debian-12

# A cluster on virtual machines, checked with testinfra. It needs a runner with the shell executor on a machine with KVM,
# Vagrant, vagrant-libvirt and Python 3.15, and with the tag vagrant. The first job builds the box, for which the
# runner needs sudo and the programs in docs/local.md#run-a-cluster-with-vagrant; or set MESOSCTL_VAGRANT_BOX to the address of a box.
vagrant:
  tags: [vagrant]
  rules:
    - if: $MESOSCTL_VAGRANT_RUNNER == "true" && $CI_PIPELINE_SOURCE != "merge_request_event"
  resource_group: vagrant # one at a time: the machines have fixed addresses
  variables:
    MESOSCTL_INVENTORY: inventory.vagrant.yaml
    VAGRANT_DEFAULT_PROVIDER: libvirt
  before_script:
    - python3.15 -m venv .venv
    - . .venv/bin/activate
    - pip install .
    - |
      if [ -z "${MESOSCTL_VAGRANT_BOX:-}" ] && ! vagrant box list | grep '^mesosctl-vagrant '; then
        sudo .venv/bin/python vagrant/build.py libvirt
      fi
  script:
    - vagrant up
    - mesosctl proxy set --yes
    - mesosctl bootstrap --yes
    - mesosctl start-cluster
    - vagrant/nginx.sh
    - mesosctl app apply examples/nginx.json
    - mesosctl verify --junit report.xml
    - mesosctl plan
  after_script:
    - if [ "$CI_JOB_STATUS" != success ]; then vagrant/logs.sh || true; fi
    - vagrant destroy --force
  artifacts:
    when: always
    paths: [report.xml, build/logs]
    reports:
      junit: report.xml

# Lint, types and unit tests, on any runner with the Docker executor, such as GitLab's own.
unit-tests:
  image: python:3.15-bookworm
  rules:
    - if: $CI_PIPELINE_SOURCE != "schedule"
  script:
    - useradd --create-home tester
    - chown -R tester .
    - runuser --user tester -- make test

# The test suite (tests/README.md). It needs a runner with the shell executor, as root on Debian 12, with the tag debian-12.
.suite:
  tags: [debian-12]
  variables:
    GIT_DEPTH: "0" # the tests upgrade from the last release

tests:
  extends: .suite
  rules:
    - if: $MESOSCTL_PRIVATE_RUNNER == "true" && $CI_PIPELINE_SOURCE != "schedule"
  script:
    - .ci/run # runs make test as an ordinary user, and the next tiers as root
  artifacts:
    when: always
    reports:
      junit: build/reports/*.xml

# GitLab keeps schedules outside this file: add a nightly one under Build > Pipeline schedules.
slow-tests:
  extends: .suite
  timeout: 1h # for each part, with what it has to install
  resource_group: slow-tests # one at a time: parts on one machine would use the same ports
  parallel:
    matrix:
      - PART:
          - apps
          - changes
          - docker
          - ensemble
          - faults
          - health
          - ingress
          - logins
          - names
          - networks
          - proxy
          - security
          - upgrades
          - volumes
          - ansible
          - apache
          - clusterd
          - kernels
          - old_releases
          - readme
          - rhel
          - simulations
          - systems
          - tooling
          - vagrant
          - versions
  rules:
    - if: $MESOSCTL_PRIVATE_RUNNER == "true" && $CI_PIPELINE_SOURCE == "schedule"
  script:
    - make system python
    - make test-slow AGAIN=1 COMPLETE=1 PART=$PART
