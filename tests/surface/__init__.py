"""The surface that users' programs rely on: commands, exit codes, ids, inventory keys, flags, routes, documents, names.

`released.txt` lists it, one name a line. A name may disappear only if the table "Removed names" of the newest release
in CHANGELOG.md has it, with an upgrade step. Whatever is new has to be added:

    python -m tests.surface                # all but the fields of JSON documents
    python -m tests.surface --documents    # those too; needs root, for a lab of one host
"""
