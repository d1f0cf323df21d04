"""Reads the definitions of apps, pods, groups and jobs that users give to mesosctl.

A definition is the JSON object that describes one of these to Marathon. Users write definitions in JSON or YAML files,
and change single fields on the command line (`edit.py`). A file passes through these modules:

- `files.py` is the entry point. It lists folders with `folders.py`, and decodes each file with `file_text.py`.
- `support/file_structure.py` refuses oversized text before a tree is built.
- `yaml_tree.py` and `json_tree.py` parse the text into the same nodes as an inventory has.
- `documents.py` turns the nodes into plain values. On the way, `ambiguities.py` looks for text that YAML reads
  differently than its author meant, and `variables.py` fills in `${var.NAME}`.
- `report.py` collects the errors, doubts and warnings, and `quoting.py` writes the corrected lines for them.
- `places.py` finds the position of a field that Marathon objects to.
"""
