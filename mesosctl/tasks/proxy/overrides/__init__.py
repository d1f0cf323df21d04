"""Disables the older proxy settings that would override mesosctl's, and restores them.

syntax.py, shell_syntax.py   find the settings of shells and Docker; `proxy/tools/` has the other parsers
shell_values.py              works out the values in a shell file, for `init --from`
kinds.py                     says for each kind of file how it is parsed, and what happens to its settings
edits.py                     computes the new text
bypass_lists.py              adds the cluster's entries to an older no_proxy
commands.py, commands.sh     write that text, and the note with which the edit is undone
former_files.py, .sh         keep the rest of a profile or a Docker drop-in that has the name of ours
"""
