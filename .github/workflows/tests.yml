---
# The slow tier every night, and the others for every push. See tests/README.md.
#
# These jobs need a runner of your own: Debian 12, root, and a Docker engine that they can start. They are skipped until
# you add such a runner, with the label debian-12, and set the repository variable MESOSCTL_PRIVATE_RUNNER to true.
name: tests
on: # not pull_request: code from forks must not get root on the runner
  push:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
jobs:
  tests:
    if: vars.MESOSCTL_PRIVATE_RUNNER == 'true' && github.event_name == 'push'
    runs-on: [self-hosted, debian-12]
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests upgrade from the last release
      - run: .ci/run # runs make test as an ordinary user, and the next tiers as root
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: reports
          path: build/reports
  slow-tests:
    if: vars.MESOSCTL_PRIVATE_RUNNER == 'true' && github.event_name != 'push'
    runs-on: [self-hosted, debian-12]
    timeout-minutes: 60 # for each part, with what it has to install
    strategy:
      fail-fast: false
      matrix:
        part:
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
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: make system python
      - run: make test-slow AGAIN=1 COMPLETE=1 PART=${{ matrix.part }}
