"""The guide's chapter "ZooKeeper". In the order of a run:

    package          installs the software
    configuration    writes zoo.cfg, myid and the unit
    scripts          adds zkServer.sh and zkCli.sh
    service          starts the server, and waits until it is in the quorum

`component` describes it to `status` and `doctor`. A running ensemble needs more care: `members` changes its servers,
`place` their directories and ports, and `tls` their encryption.
"""
