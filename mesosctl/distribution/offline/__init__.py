"""Offline bundles, which let mesosctl install hosts that have no internet access.

A bundle is one file with all the packages, tarballs and Docker images that a cluster's hosts need. `requirements` works
out what an inventory needs on an operating system. `create` downloads that, with the help of `apt`, `dnf` and `images`.
`contents` reads and writes the file. The code that installs from a bundle is in `mesosctl.operations.bundles.offline`.
"""
