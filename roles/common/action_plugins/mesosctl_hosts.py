"""Checks the cluster, and says which hosts are its own."""

from mesosctl.ansible.hosts import ActionModule

__all__ = ["ActionModule"]
