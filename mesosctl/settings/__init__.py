"""The language in which the keys of an inventory are declared, and the code that reads values according to it.

This package does not know which keys exist. `mesosctl.model` and `mesosctl.tasks.sections` declare them with the tools
from here, and `mesosctl.inventory` reads, checks and edits whole files. In reading order:

- `fields.py`: `setting(...)` declares a key on a field of a dataclass.
- `kinds.py`: a `Kind` is a type of value, such as `Integer(1, 255)`. It reads the value and provides its JSON Schema.
  More specific kinds are in `formats.py` (addresses, paths, files), `references.py` (secrets), `flags.py` and
  `flag_values.py` (flags of Mesos and Marathon), and `host_entry.py` (an entry in a list of hosts).
- `section.py`: a `Section` is the kind that reads a YAML mapping into such a dataclass.
- `yaml_parser.py` and `nodes.py`: YAML becomes a tree of nodes that know their line and column.
- `reader.py` and `problem.py`: the `SettingsReader` collects what is wrong, so that messages can show the line.
- `cautions.py`: what a plan says about a key whose value changes.
- `mask.py` hides the values of secrets in output, and `hidden_values.py` in a list of settings.

Nearly every command imports the model, and with it most of this package. So only `yaml_parser.py` may import PyYAML at
its top.
"""
