"""Works with inventory files: reads one into the model, checks it, edits it, and writes new ones.

The keys themselves are declared on the fields of `mesosctl.model` and `mesosctl.tasks.sections`, in the language of
`mesosctl.settings`. This package adds what concerns a file as a whole. Reading goes through these modules, in this
order:

- `load.py` is the entry point. It parses the file, and reads its values with the top-level section from `spec.py`.
- `extends.py` merges the file's YAML with that of the shared files that it extends.
- `assemble.py` builds the cluster from them, with the hosts (`lists.py`, `host_settings.py`) and the defaults
  (`defaults.py`).
- `checks/` reports the problems that involve several keys, such as two services on one port.

The result is a `DeclaredCluster`. Once the hosts' facts are known, `resolve.py` completes it to a `Cluster`.

`edit.py` and `document.py` change a file and keep its comments. `initial.py` writes the file of `mesosctl init`, and
`schema.py` the JSON Schema.
"""
