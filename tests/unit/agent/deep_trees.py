"""Directory trees that are too deep for `shutil.rmtree` and `os.walk`."""

import os

DEPTH = 1100
"""More than Python's limit on recursion, and than the usual limit on open files."""


def nest(root, depth=DEPTH):
    """Create nested directories whose path is longer than the kernel accepts, with a file at the bottom."""
    root.mkdir(parents=True, exist_ok=True)
    folder = os.open(root, os.O_RDONLY)
    for _ in range(depth):
        os.mkdir("nested", dir_fd=folder)
        parent, folder = folder, os.open("nested", os.O_RDONLY, dir_fd=folder)
        os.close(parent)
    with open(os.open("file", os.O_WRONLY | os.O_CREAT, dir_fd=folder), "wb") as file:
        file.write(os.urandom(8192))
    os.close(folder)
