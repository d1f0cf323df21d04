#!/bin/sh
# Prints the real path of a Python that is new enough for the toolkit, or nothing. `make python` installs the first one.
# Not the path of a shim or a link: tests run Python as other users, who may be unable to enter the folder of that.
for name in .venv/python/bin/python3 python3.15 python3; do
	"$name" -c 'import os, sys; sys.version_info >= (3, 15) or sys.exit(1); print(os.path.realpath(sys.executable))' 2>/dev/null && break
done
exit 0
