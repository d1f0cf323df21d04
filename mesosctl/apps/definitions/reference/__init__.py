"""The reference of the format in which users define apps, pods, groups and jobs.

`apps.py`, `pods.py` and `jobs.py` describe each field in plain words, with its unit, its default and an example.
`entries.py` joins those descriptions with what the code already knows: the types, from the structs that Marathon parses
definitions into, and the unsupported fields, from `mesosctl.shared.marathon_model.field_table`.

The result feeds `mesosctl explain FIELD`, the JSON Schemas in `schema.py`, and the page docs/reference/fields.md.

The descriptions are kept out of `mesosctl.shared`, so that the servers never load them. Commands import this package
only inside the functions that need it.
"""
