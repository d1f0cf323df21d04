"""The Python behind mesosctl's Ansible roles: their action plugins, and a dynamic inventory for Ansible.

The roles only say which components a host gets, and in which order. The components, their templates and their checks
are those of `mesosctl bootstrap`, run over Ansible's own connections. A host therefore ends up the same either way, and
neither tool finds anything to change after the other.

A playbook runs like this:

1. Its first task, whichever that is, gathers the facts of all hosts and runs the safety checks of `bootstrap`
   (`gate.py`). For that, `playbook.py` reads Ansible's inventory, and `transport.py` reaches all hosts from one task.
2. Ansible starts a new process for each task and host. They share the result of the checks in files (`memory.py`).
3. Each task applies its components to its host (`action.py`, `components.py`). `turns.py` orders the restarts.

Only `internals.py` uses private parts of Ansible. `versions.py` names the newest Ansible with which it was tested.
"""
