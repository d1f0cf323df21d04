---
argument_specs:
  main:
    short_description: A ZooKeeper ensemble, as mesosctl bootstrap sets it up
    description:
      - >-
        Installs Java and ZooKeeper (from the OS or the inventory's tarball) with C(zoo.cfg), C(myid) and the unit, then
        starts the ensemble.
      - The entry point C(settings) lists the settings that it reads.
    options:
      zookeeper_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      zookeeper_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
  # Generated from the inventory's spec: GOLDEN=update pytest tests/unit/ansible/test_role_settings.py
  settings:
    short_description: The settings that the role reads (a reference, not a file of tasks)
    description:
      - All roles share C(mesosctl_cluster), so it may have more keys. With C(mesosctl_inventory), the same
        keys are read from that file instead.
      - A role that installs software also follows the settings of the roles C(common) and C(proxy).
    options:
      mesosctl_cluster:
        type: dict
        description: The settings of the cluster.
        options:
          name:
            type: str
            description: Name of the cluster.
            default: mesos
          defaults:
            type: int
            description: 'Only for a cluster that an earlier release set up with other defaults: C(3) agrees
              to today''s. mesosctl says when it needs this key. Range: 1-3. Example: C(3).'
          secure:
            type: raw
            description: 'Passwords and TLS for all services, made by mesosctl; C(mesosctl secure) turns
              them on in a running cluster. Until it has finished, it sets this key to C(moving): passwords
              and TLS are then accepted, but not required.'
            default: true
          ssh_keys:
            type: dict
            description: Which of its own SSH keys mesosctl installs on the hosts.
            options:
              operator_key:
                type: bool
                description: 'Give the SSH user a permanent key. Default: yes, unless a new cluster''s login
                  used a certificate, Kerberos or a code.'
          packages:
            type: list
            description: 'Further OS packages for every host. mesosctl never uninstalls them. Example: C([nfs-common]).'
          browser_hosts:
            type: list
            description: 'Further host names under which browsers open the web UIs, such as that of a reverse
              proxy. Add the port unless it is 80 or 443. Example: C([marathon.example.com, "tools.example.com:8443"]).'
          limits:
            type: dict
            description: Limits on the open files and processes of the cluster's services.
            options:
              nofile:
                type: int
                description: 'The most files that a service may have open. The bundled runtime''s containers
                  get at least as many, if the host permits that. Range: 1-1000000000.'
                default: 65536
          java:
            type: dict
            description: Java for ZooKeeper and Marathon.
            options:
              package:
                type: str
                description: The package that provides Java. C(auto) is the system's default headless one,
                  unless the host has a suitable Java. With C(none), you install Java yourself.
                default: auto
          zookeeper:
            type: dict
            description: 'The ZooKeeper ensemble: the hosts with the role zookeeper.'
            options:
              tarball:
                type: dict
                description: 'Install from this Apache ZooKeeper release. Default: the OS package, or a
                  pinned release.'
                options:
                  location:
                    type: str
                    description: 'Path (relative to this file) or http(s) address. Example: C(release.tar.gz).'
                    required: true
                  sha256:
                    type: str
                    description: 'Checksum of the tarball. Example: C(e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855).'
                    required: true
              mirror:
                type: str
                description: Apache's archive or a mirror of it, for systems without a ZooKeeper package.
                default: https://archive.apache.org/dist/zookeeper
              client_port:
                type: int
                description: 'Port for clients. Range: 1-65535.'
                default: 2181
              peer_port:
                type: int
                description: 'Port on which followers reach the leader; the Mesos guide uses 2333. Range:
                  1-65535.'
                default: 2888
              election_port:
                type: int
                description: 'Port of the leader election; the Mesos guide uses 3222. Range: 1-65535.'
                default: 3888
              data_dir:
                type: str
                description: Directory of snapshots and myid.
                default: /var/lib/zookeeper
              data_log_dir:
                type: str
                description: 'Directory of the transaction log. Default: C(data_dir). Example: C(/srv/zookeeper-log).'
              log_dir:
                type: str
                description: Directory of the server's log.
                default: /var/log/zookeeper
              user:
                type: str
                description: The system user that ZooKeeper runs as.
                default: zookeeper
              heap:
                type: int
                description: 'Java heap in megabytes. Range: 64-1048576.'
                default: 512
              tick_time:
                type: int
                description: 'Length of a tick in milliseconds. Range: 100-60000.'
                default: 2000
              init_limit:
                type: int
                description: 'Ticks that a follower may take to connect and sync. Range: 1-1000.'
                default: 10
              sync_limit:
                type: int
                description: 'Ticks that a follower may lag behind. Range: 1-1000.'
                default: 5
              max_client_connections:
                type: int
                description: 'The most connections that one address may have to a server. 0 means no limit.
                  Range: 0-100000.'
                default: 60
              admin_port:
                type: int
                description: 'Port of the admin server. Default: off. Range: 1-65535. Example: C(8081).'
              commands:
                type: list
                description: Four-letter commands that are enabled.
                default:
                  - srvr
                  - ruok
                  - mntr
              autopurge:
                type: dict
                description: Removal of old snapshots.
                options:
                  interval:
                    type: int
                    description: 'Hours between purges; 0 switches purging off. Range: 0-8760.'
                    default: 24
                  retain:
                    type: int
                    description: 'How many snapshots a purge keeps. Range: 3-1000.'
                    default: 3
              credentials:
                type: dict
                description: Credentials of ZooKeeper's digest scheme, for Mesos and Marathon.
                options:
                  username:
                    type: str
                    description: 'User name, without C(@), C(/) or C(:). Example: C(mesos).'
                    required: true
                  password:
                    type: str
                    description: 'Password, without C(@), C(/) or C(:). A secret: take it from a vault,
                      or write C(env:NAME) or C(file:PATH).'
                    required: true
              tls:
                type: bool
                description: 'With C(secure: true), encrypt the connections to and among the servers.'
                default: true
              settings:
                type: dict
                description: 'Further lines of zoo.cfg. Example: C({snapCount: 50000}).'
          bundle:
            type: str
            description: 'A bundle from C(mesosctl bundle create), for hosts without internet. All commands
              use it. Example: C(fleet.tar).'
      mesosctl_host:
        type: dict
        description: The settings of one host.
        options:
          name:
            type: str
            description: 'The host''s name in the cluster. Default: its name in Ansible.'
          address:
            type: str
            description: 'Where the other hosts reach it. Default: C(ansible_host), or its name in Ansible.'
          zookeeper_id:
            type: int
            description: 'ZooKeeper''s persistent id (myid) of the host; never change or reuse one. Range:
              1-255. Example: C(1).'
          packages:
            type: list
            description: 'OS packages for this host, in addition to the top-level C(packages) and those
              of its sets. Example: C([nfs-common]).'
      mesosctl_groups:
        type: dict
        description: 'Other names for the groups, such as C({zookeeper: servers}). With C(""), no host has
          that role.'
      mesosctl_accept:
        type: list
        description: The ids of the refusals to override.
