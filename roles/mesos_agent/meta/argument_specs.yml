---
argument_specs:
  main:
    short_description: Mesos agents, as mesosctl bootstrap sets them up
    description:
      - >-
        Installs the inventory's distribution, C(mesos-agent-env.sh) and the unit, then starts the agent.
      - The entry point C(settings) lists the settings that it reads.
    options:
      mesos_agent_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      mesos_agent_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
      mesos_agent_state:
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
          host_settings:
            type: dict
            description: 'Settings of single hosts, and of named sets of hosts, that differ from C(mesos.agent).
              Example: C({databases: {hosts: [a1, a2], zone: fra-1}, a3: {work_dir: /srv/mesos}}).'
          firewall:
            type: str
            description: C(managed) opens the cluster's ports where firewalld or ufw is active, but never
              enables them. It also allows the rules for C(task_ports.private).
            choices:
              - managed
              - unmanaged
            default: managed
          task_ports:
            type: dict
            description: Who may connect to the ports that the agents offer to tasks.
            options:
              private:
                type: raw
                description: 'On agents with a public address, admit only the cluster''s hosts and private
                  networks to the tasks'' ports. C(always) does that on every agent. Needs C(firewall: managed).
                  Example: C(true).'
                default: true
              allowed_networks:
                type: list
                description: 'Further networks or addresses that may connect to private task ports. Example:
                  C([198.51.100.0/24]).'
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
          volume_retention:
            type: str
            description: 'How long agents keep a destroyed persistent volume in their trash, for C(mesosctl
              volume restore). Example: C(7days).'
            default: 7days
          tasks:
            type: dict
            description: Keeps tasks from exhausting the processors, memory and disks of the bundled agents.
            options:
              enforce_mem:
                type: bool
                description: Kill a task that uses more than its C(mem), as Docker always does.
                default: true
              enforce_cpus:
                type: bool
                description: On a busy host, give each task CPU time in proportion to its C(cpus). Also
                  enforce C(resourceLimits.cpus), with or without Docker.
                default: true
              limit_swap:
                type: bool
                description: Let a task use no more swap than its memory limit, as Docker always does.
                default: true
              log_size:
                type: str
                description: 'Rotate each log of a task at this size. 0B: never. Example: C(10MB).'
                default: 10MB
              log_files:
                type: int
                description: 'Number of files to keep per log, including the current one. Range: 1-1000.'
                default: 5
              image_retention:
                type: str
                description: 'Remove Docker images that an agent pulled, once unused for this long, unless
                  an app needs them. 0secs: never. Example: C(7days).'
                default: 7days
              process_limit:
                type: int
                description: 'The most processes and threads that a task may have. 0: no limit. Range: 0-4194304.
                  Example: C(4096).'
                default: 4096
              check_ports:
                type: bool
                description: Fail a task before it starts if another program already listens on one of its
                  ports.
                default: true
              pull_latest:
                type: bool
                description: Pull an image with the tag C(latest), or without a tag, again when a user deploys
                  or restarts its app.
                default: true
              volume_grace_period:
                type: str
                description: 'How long an app with a persistent volume may take to stop, unless it sets
                  C(taskKillGracePeriodSeconds). Example: C(60secs).'
                default: 60secs
              reserve_server_memory:
                type: bool
                description: An agent that shares its host with servers, such as ZooKeeper or a master,
                  does not offer the memory that they need. An amount of C(mem) in the agent's C(resources)
                  wins.
                default: true
          names:
            type: dict
            description: DNS names such as web-shop.marathon.mesos, and VIPs, for the tasks on every agent.
            options:
              enabled:
                type: bool
                description: Give tasks DNS names and VIPs. This runs unbound and HAProxy on every agent.
                default: true
              network:
                type: str
                description: 'The network from which the DNS resolver and the VIPs get their addresses.
                  Choose an unused one: agents cannot reach real hosts in it.'
                default: 198.19.240.0/20
              data_dir:
                type: str
                description: The directory in which each agent keeps the latest DNS names, to serve them
                  while Marathon does not answer.
                default: /var/lib/mesos-names
          limits:
            type: dict
            description: Limits on the open files and processes of the cluster's services.
            options:
              nofile:
                type: int
                description: 'The most files that a service may have open. The bundled runtime''s containers
                  get at least as many, if the host permits that. Range: 1-1000000000.'
                default: 65536
          docker:
            type: dict
            description: The Docker engine of the agents.
            options:
              logins:
                type: dict
                description: 'Logins with which agents pull images, by registry; Docker Hub is docker.io.
                  Needs the bundled runtime. Example: C({registry.example.com: {username: deploy, password:
                  env:REGISTRY_PASSWORD}}).'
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
              log_dir:
                type: str
                description: Directory of the logs.
                default: /var/log/mesos
              zk_path:
                type: str
                description: Path of the masters in ZooKeeper.
                default: /mesos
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
              agent:
                type: dict
                description: The program of the agents, mesos-agent.
                options:
                  port:
                    type: int
                    description: 'Port of the agents. Range: 1-65535.'
                    default: 5051
                  work_dir:
                    type: str
                    description: Directory of sandboxes and checkpoints; must survive a reboot.
                    default: /var/lib/mesos/agent
                  containerizers:
                    type: list
                    description: 'How agents may run tasks, in order of preference: C(docker) in Docker
                      containers, and C(mesos) as processes on the host.'
                    default:
                      - docker
                      - mesos
                  attributes:
                    type: dict
                    description: 'Names and values that describe all agents, such as their rack. The constraints
                      of apps refer to them. Example: C({rack: r1}).'
                  resources:
                    type: dict
                    description: 'Resources of all agents in Mesos'' notation; anything not given is detected.
                      Example: C({cpus: 4, mem: 8192, ports: "[31000-32000]"}).'
                  flags:
                    type: dict
                    description: 'Further flags of mesos-agent, without dashes. Example: C({executor_registration_timeout:
                      5mins}).'
                  disks:
                    type: list
                    description: 'Further disks for persistent volumes. Example: C([{path: /mnt/db, type:
                      mount}, {path: /srv/volumes, type: path, size: 200GB}]).'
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
          zone:
            type: str
            description: 'The host''s zone, such as a data centre. Apps can choose or spread over zones
              with the constraint C(@zone). Example: C(fra-1).'
          region:
            type: str
            description: 'The host''s region. Apps can choose a region with the constraint C(@region). Example:
              C(fra).'
          packages:
            type: list
            description: 'OS packages for this host, in addition to the top-level C(packages) and those
              of its sets. Example: C([nfs-common]).'
          attributes:
            type: dict
            description: 'Agent attributes, in addition to C(mesos.agent.attributes). Example: C({rack:
              r1}).'
          resources:
            type: dict
            description: 'Agent resources, in addition to C(mesos.agent.resources). Example: C({mem: 4096}).'
          flags:
            type: dict
            description: 'Flags of this host''s agent, in addition to C(mesos.agent.flags). Example: C({gc_delay:
              2days}).'
          work_dir:
            type: str
            description: 'The work directory of this host''s agent, instead of C(mesos.agent.work_dir).
              Example: C(/srv/mesos).'
          containerizers:
            type: list
            description: 'The containerizers of this host''s agent, instead of C(mesos.agent.containerizers).
              Example: C([mesos]).'
          disks:
            type: list
            description: 'This host''s further disks for persistent volumes, instead of C(mesos.agent.disks).
              Example: C([{path: /mnt/db, type: mount}, {path: /srv/volumes, type: path, size: 200GB}]).'
      mesosctl_groups:
        type: dict
        description: 'Other names for the groups, such as C({zookeeper: servers}). With C(""), no host has
          that role.'
      mesosctl_accept:
        type: list
        description: The ids of the refusals to override.
