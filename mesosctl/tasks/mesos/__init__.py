"""Installs, configures and starts the Mesos masters and agents.

This covers the chapters "Env of Mesos", "Start the cluster" and "HA" of the install guide. The main modules, in the
order in which a run uses them:

    package          installs the programs: mesosctl's own ("bundled") runtime, a tarball, or OS packages
    configuration    writes mesos-master-env.sh, mesos-agent-env.sh and the lists of masters and agents
    flags            decides the flags in those two scripts
    service          writes the systemd units
    master, agent    start the services, and describe them to `mesosctl status` and `doctor`
    releases         removes installed releases that are no longer in use

Each of the other modules contributes flags or files to one of these.
"""
