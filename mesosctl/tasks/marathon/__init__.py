"""Configures and starts Marathon, as in the chapter "Marathon" of the install guide.

Begin with `configuration`, which writes the start script and the systemd unit, and `flags`, which decides Marathon's
flags. `service` starts Marathon, and `component` describes it to `mesosctl status` and `doctor`. Marathon's programs
are installed together with those of Mesos, by `tasks/mesos`.
"""
