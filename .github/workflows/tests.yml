---
# The first two tiers for every push, and the slow one every night. See CONTRIBUTING.md.
name: tests
on: # not pull_request: code from forks must not get root on the runner
  push:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
jobs:
  tests:
    # A runner of your own: the tests need Debian 12, root, and a Docker engine that they can start.
    runs-on: [self-hosted, debian-12]
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests upgrade from the last release
      - name: Run make test and make test-hosts
        if: github.event_name == 'push'
        run: .ci/run
      - name: Run make test-slow
        if: github.event_name != 'push'
        run: make test-slow
