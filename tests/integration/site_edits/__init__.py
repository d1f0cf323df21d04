"""Helpers for tests of shared files: a host in a chroot, and the edits of its administrator."""
