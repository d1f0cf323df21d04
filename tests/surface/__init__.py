"""The surface that users' programs rely on: commands, exit codes, ids, inventory keys, flags, routes, documents, names.

`released.txt` lists it, one name a line. Nothing in it may disappear, and whatever is new has to be added:

    python -m tests.surface                # all but the fields of JSON documents
    python -m tests.surface --documents    # those too; needs root, for a lab of one host
"""
