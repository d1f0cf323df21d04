"""Installs and configures the Docker engine on agents.

Begin with `repository`, which decides where the packages come from, and `engine`, which installs and configures them.
`restart` restarts a running engine, and `live_restore` lets containers survive any restart. Docker's proxy settings are
in `tasks/proxy`. `first_start` protects the host's other work, with `firewalld_reload` and `dormant`. `apparmor`
provides a program that some engines need, and `removal` decides what `reset` does to the engine.

For daemon.json, `daemon_state` reads what is mesosctl's, `daemon_change` computes the new content, the table in
`daemon_keys` says what each key needs, and `daemon_writer` applies the result with the shell code of `daemon_script`.
`container_probe` then tests the engine.

In the install guide, this package covers the chapter "Add docker.repo for yum", and provides
the engine that the chapter "Slave on Docker" needs.
"""
