---
argument_specs:
  main:
    short_description: Mesos masters, as mesosctl bootstrap sets them up
    description:
      - >-
        Installs the inventory's distribution, C(mesos-master-env.sh), the lists of nodes and the unit, then starts one
        master after the other.
      - The entry point C(settings) lists the settings that it reads.
    options:
      mesos_master_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      mesos_master_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
      mesos_master_state:
        type: str
        choices: [started, enabled]
        default: started
        description: Make sure that the service runs, or leave it as it is.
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
          hardening:
            type: dict
            description: Restrictions for tasks, users and the masters' SSH key; C(mesosctl check) lists
              those that are off.
            options:
              admin_credentials:
                type: list
                description: 'The principals of C(mesos.authentication.credentials) that are administrators.
                  The others may only register and run tasks. Example: C([alice]).'
              protect_zookeeper_root:
                type: bool
                description: Only Mesos and Marathon can create top-level znodes in a secured cluster.
                default: true
              restrict_node_key:
                type: bool
                description: Restrict the SSH key with which the masters log in to other hosts, so that
                  it can only start and stop masters and agents.
                default: true
              task_user:
                type: str
                description: 'The Unix account for commands and pods that set no C(user). mesosctl creates
                  it on the agents. With C(null), they run as root. Example: C(mesos-task).'
                default: mesos-task
              group_users:
                type: bool
                description: Give each top-level group of apps a Unix account of its own, such as mesos-task-shop
                  for /shop.
                default: true
              protect_monitoring:
                type: bool
                description: Prometheus and the node exporters of a secured cluster need TLS and a login.
                default: true
              no_new_privileges:
                type: bool
                description: Tasks of C(task_user) and of the groups' accounts cannot use setuid programs,
                  such as sudo, crontab and at.
                default: true
              private_directories:
                type: bool
                description: Make persistent volumes and the services' logs unreadable for other Unix accounts.
                default: true
              private_images:
                type: bool
                description: Keep a private image that an app pulled with its own credentials from apps
                  of other groups. They must pull it themselves.
                default: true
          ssh_keys:
            type: dict
            description: Which of its own SSH keys mesosctl installs on the hosts.
            options:
              operator_key:
                type: bool
                description: 'Give the SSH user a permanent key. Default: yes, unless a new cluster''s login
                  used a certificate, Kerberos or a code.'
          hosts_file:
            type: bool
            description: Write those names of the hosts that DNS lacks into /etc/hosts.
            default: true
          packages:
            type: list
            description: 'Further OS packages for every host. mesosctl never uninstalls them. Example: C([nfs-common]).'
          unmanaged_files:
            type: list
            description: 'Shared files that mesosctl leaves to another program, such as Puppet. It neither
              writes nor restores them. Example: C([/etc/docker/daemon.json]).'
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
          zookeeper:
            type: dict
            description: 'The ZooKeeper ensemble: the hosts with the role zookeeper.'
            options:
              client_port:
                type: int
                description: 'Port for clients. Range: 1-65535.'
                default: 2181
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
          distribution:
            type: raw
            description: 'Source of Mesos: bundled with mesosctl, clusterd, preinstalled, or your own build
              or packages. Example: C({tarball: mesos-1.11.0-el9.tar.gz, sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855}).'
            default: bundled
          bundle:
            type: str
            description: 'A bundle from C(mesosctl bundle create), for hosts without internet. All commands
              use it. Example: C(fleet.tar).'
          mesos:
            type: dict
            description: Masters and agents.
            options:
              prefix:
                type: str
                description: Where Mesos is installed.
                default: /usr/local
              cluster:
                type: str
                description: 'Name that the master shows. Default: the cluster''s name.'
              log_dir:
                type: str
                description: Directory of the logs.
                default: /var/log/mesos
              zk_path:
                type: str
                description: Path of the masters in ZooKeeper.
                default: /mesos
              quorum:
                type: raw
                description: How many masters must agree on a change. It must be more than half of them,
                  and C(auto) is the smallest such number.
                default: auto
              quick_detection:
                type: bool
                description: Replace the tasks of a lost host within seconds. Timers in C(master.flags)
                  win. Needs the bundled runtime.
                default: true
              master:
                type: dict
                description: The program of the masters, mesos-master.
                options:
                  port:
                    type: int
                    description: 'Port of the masters. Range: 1-65535.'
                    default: 5050
                  work_dir:
                    type: str
                    description: Directory of the replicated log.
                    default: /var/lib/mesos
                  flags:
                    type: dict
                    description: 'Further flags of mesos-master, without dashes. Example: C({agent_ping_timeout:
                      15secs}).'
                  limits:
                    type: dict
                    description: 'Overrides the limits on the size of frameworks'' calls, which C(mesosctl
                      explain docs/reference/limits.md) lists. Example: C({tasks: 5000}).'
              agent:
                type: dict
                description: The program of the agents, mesos-agent.
                options:
                  port:
                    type: int
                    description: 'Port of the agents. Range: 1-65535.'
                    default: 5051
              authentication:
                type: dict
                description: Who must authenticate with Mesos. Without this, anyone may do anything.
                options:
                  credentials:
                    type: dict
                    description: 'The password of each principal, which is Mesos'' word for the user name
                      of an operator, a framework or an agent. Example: C({operator: env:OPERATOR_SECRET,
                      agent: env:AGENT_SECRET, marathon: env:MARATHON_SECRET}).'
                    required: true
                  agents:
                    type: str
                    description: The principal with which agents authenticate. Required without C(secure);
                      C(null) admits any agent.
                  marathon:
                    type: str
                    description: The principal that Marathon registers with.
                  frameworks:
                    type: bool
                    description: Whether frameworks, such as Marathon, must authenticate.
                    default: true
                  operators:
                    type: str
                    description: 'Which requests of people and tools need a password: only changes, or all
                      of them.'
                    choices:
                      - none
                      - changes
                      - all
                    default: all
                  acls:
                    type: str
                    description: 'File with Mesos'' access control lists, as JSON. Example: C(acls.json).'
              tls:
                type: dict
                description: TLS for masters and agents, which then refuse plain HTTP.
                options:
                  certificate:
                    type: str
                    description: 'Certificate of a host, as PEM. Example: C("tls/{host}.pem").'
                    required: true
                  key:
                    type: str
                    description: 'The certificate''s private key, as PEM, without a passphrase. Example:
                      C("tls/{host}.key").'
                    required: true
                  ca:
                    type: str
                    description: 'CA certificates for verifying servers. Required; with C(null), servers
                      are not verified. Example: C(tls/ca.pem).'
          marathon:
            type: dict
            description: 'Marathon: the hosts with the role marathon.'
            options:
              port:
                type: int
                description: 'Port of the web interface and the API. Range: 1-65535.'
                default: 8080
          frameworks:
            type: dict
            description: 'The frameworks beside Marathon, by name. Each gets a principal of that name, a
              role and a Unix account. Example: C({spark: {limit: {cpus: 8, mem: 16384}}}).'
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
