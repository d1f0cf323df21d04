"""Installs the OS packages and repository signing keys that several parts of mesosctl need.

Software that only one component needs, such as ZooKeeper or Mesos, is installed by that component's own package.
"""
