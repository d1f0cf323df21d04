"""Support for the Ansible roles: actions that apply components, and an inventory for Ansible.

The roles say which components a host gets and in which order. The components, their templates and their checks are
those of `mesosctl bootstrap`, over Ansible's own connections. A host therefore ends up the same either way, and
neither finds anything to change after the other.

The course of a playbook:

1. Its first task, whichever that is, takes the cluster through the runner's survey, complete and check (`gate`).
   `playbook` reads Ansible's inventory for that, and `transport` reaches all hosts from the one task.
2. Ansible starts a process for each task and host. They find the gate's verdict in the `memory` of the run.
3. Each task applies its components to its host (`action`, `components`). Services restart in `turns`.

Only `internals` uses private parts of Ansible. `versions` has the newest release with which they were tested.
"""
