"""Helpers of `test_site_edits.py`: a host in a chroot, and the edits of its administrator."""
