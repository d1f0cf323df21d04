"""Reads the definitions of apps, pods, groups and jobs that users give to mesosctl.

A definition is the JSON object that describes one of these to Marathon. Users write definitions in JSON or YAML files
(start at `files.py`), and change single fields on the command line (`edit.py`).
"""
