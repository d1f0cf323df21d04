---
# Real Ubuntu and Rocky Linux, on GitHub's own runners. docs/limitations.md says what has run.
name: systems
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "43 3 * * 1" # the images and their repositories change without us
  workflow_dispatch:
permissions:
  contents: read
env:
  UNPINNED: ${{ github.event_name == 'schedule' && '1' || '' }} # the weekly run gets the packages that users would get
jobs:
  make-test:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: make test COMPLETE=1
  readme:
    # These systems have never been tried, and their images change without us, so they do not decide about a push.
    if: github.event_name != 'pull_request'
    continue-on-error: ${{ github.event_name == 'push' }}
    runs-on: ubuntu-24.04 # the newest systemd needs its cgroup v2
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        image:
          - ubuntu:22.04
          - ubuntu:24.04
          - ubuntu:26.04
          - rockylinux/rockylinux:8
          - rockylinux/rockylinux:9
          - rockylinux/rockylinux:10
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: Install mesosctl, the proxy and the app's image
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends tinyproxy-bin
          make .venv/.dev
          docker pull nginx
      - name: Run the README's commands on two hosts behind a proxy
        env:
          MESOSCTL_TESTS_IMAGE: ${{ matrix.image }}
        run: >-
          sudo --preserve-env=MESOSCTL_TESTS_IMAGE .venv/bin/pytest --capture=no --timeout=1500 --junitxml=report.xml
          tests/cluster/systems/test_images.py::test_the_readme_works_on_hosts_from_an_image
      - name: Fail if that test was skipped
        run: .venv/bin/python -m tests.helpers.tiers.left_out --complete report.xml
      - name: Show how the hosts' image was built
        if: failure()
        run: sudo cat /var/lib/mesosctl-lab/build.log
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: report-${{ strategy.job-index }}
          path: report.xml
