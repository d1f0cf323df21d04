"""Describes the desired state of a host, and compiles it into a POSIX sh program that checks and changes the host.

`types.py` has the kinds of resources, such as `File` and `Service`. `program.py` compiles a list of them, with the
functions of this package's `.sh` files, and `reader.py` parses what the program prints. `mesosctl.tasks` decides which
resources a host needs, and `mesosctl.engine` runs the program.
"""
