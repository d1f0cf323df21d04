"""Installs and configures ZooKeeper, as in the chapter "ZooKeeper" of the install guide.

The modules, in the order in which they are applied:

    package          installs the software
    configuration    writes zoo.cfg, myid and the systemd unit
    scripts          adds zkServer.sh and zkCli.sh
    service          starts the server, and waits until it is in the quorum

`component` describes ZooKeeper to `mesosctl status` and `mesosctl doctor`. Changes to a running ensemble need more
care: `members` adds and removes servers, `place` changes their directories and ports, and `tls` their encryption.
"""
