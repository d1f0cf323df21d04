"""Bundles for hosts without internet: one file with all packages, tarballs and images that a fleet needs.

`requirements` says what an inventory needs on an operating system, `apt`, `dnf`, `images` and `create` fetch it, and
`contents` is the file. `mesosctl.operations.bundles.offline` installs from it.
"""
