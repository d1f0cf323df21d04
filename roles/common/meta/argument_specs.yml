---
argument_specs:
  main:
    short_description: Host names and limits, as mesosctl bootstrap sets them
    description:
      - >-
        Writes every host of the cluster to C(/etc/hosts), opens a managed firewall, and sets the limits of open files
        and processes. The last play of C(site.yml) removes obsolete firewall rules.
      - The entry point C(settings) lists the settings that it reads.
    options:
      common_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      common_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
  service:
    short_description: Restart a service host by host, in the order of mesosctl bootstrap
    description:
      - For `include_role` with `tasks_from=service`. The play stops at the first host where the service does not start.
    options:
      common_chapters:
        type: list
        elements: str
        required: true
        description: The components of mesosctl that contain the service.
      common_stage:
        type: str
        required: true
        description: The stage of bootstrap that defines the order.
      common_start:
        type: bool
        default: false
        description: Also start the service if bootstrap only enables it.
      common_shared:
        type: bool
        description: True restarts only services that belong to another program (Docker), false only all others.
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
          firewall:
            type: str
            description: C(managed) opens the cluster's ports where firewalld or ufw is active, but never
              enables them. It also allows the rules for C(task_ports.private).
            choices:
              - managed
              - unmanaged
            default: managed
          hosts_file:
            type: bool
            description: Write those names of the hosts that DNS lacks into /etc/hosts.
            default: true
          unmanaged_files:
            type: list
            description: 'Shared files that mesosctl leaves to another program, such as Puppet. It neither
              writes nor restores them. Example: C([/etc/docker/daemon.json]).'
          lost_hosts:
            type: list
            description: 'IP addresses of permanently lost hosts. The other hosts ignore them, so they cannot
              rejoin. Example: C([10.0.0.13]).'
          limits:
            type: dict
            description: Limits on the open files and processes of the cluster's services.
            options:
              nofile:
                type: int
                description: 'The most files that a service may have open. The bundled runtime''s containers
                  get at least as many, if the host permits that. Range: 1-1000000000.'
                default: 65536
              nproc:
                type: int
                description: 'The most processes of a user in login sessions. It does not limit services.
                  Range: 1-1000000000.'
                default: 32768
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
      mesosctl_groups:
        type: dict
        description: 'Other names for the groups, such as C({zookeeper: servers}). With C(""), no host has
          that role.'
      mesosctl_accept:
        type: list
        description: The ids of the refusals to override.
