"""The guide's chapters "Env of Mesos", "Start the cluster" and "HA". In the order of a run:

    package          installs the programs: the bundled runtime, a tarball or `os_packages`
    configuration    writes mesos-master-env.sh, mesos-agent-env.sh and the lists of masters and agents
    flags            decides what those two files say
    service          writes the units
    master, agent    start the services, and describe them to `status` and `doctor`
    releases         removes programs that nothing runs any more

The other modules each contribute flags or files to one of these.
"""
