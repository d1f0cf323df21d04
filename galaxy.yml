---
# The Ansible collection mesosctl.cluster. Its plugins need the Python package mesosctl of the same version; see docs/ansible.md.
namespace: mesosctl
name: cluster
version: 0.13.0
readme: roles/README.md
authors:
  - The authors of mesosctl
description: Installs and runs Apache Mesos clusters, as mesosctl bootstrap does
license:
  - Apache-2.0
tags: [mesos, marathon, zookeeper, cluster, infrastructure]
build_ignore:
  # Patterns are for paths from here, and * also stands for slashes.
  - ".*"
  - "*.egg-info"
  - "*.json"
  - "*.xml"
  - "*.yaml"
  - ARCHITECTURE.md
  - CHANGELOG.md
  - CONTRIBUTING.md
  - Makefile
  - README.md
  - SECURITY.md
  - Vagrantfile
  - build
  - constraints.txt
  - dist
  - docs
  - examples
  - mesosctl
  - pyproject.toml
  - roles/*/molecule
  - roles/molecule
  - tests
  - vagrant
