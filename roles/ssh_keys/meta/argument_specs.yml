---
argument_specs:
  main:
    short_description: SSH keys of operators and nodes, as mesosctl bootstrap sets them up
    description:
      - Applies the component ssh_keys of mesosctl.
    options:
      ssh_keys_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      ssh_keys_step_timeout:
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
          hardening:
            type: dict
            description: Restrictions for tasks, users and the masters' SSH key; C(mesosctl check) lists
              those that are off.
            options:
              restrict_node_key:
                type: bool
                description: Restrict the SSH key with which the masters log in to other hosts, so that
                  it can only start and stop masters and agents.
                default: true
          ssh:
            type: dict
            description: How to reach the hosts and become root on them. A host's own C(ssh) wins, key by
              key.
            options:
              user:
                type: str
                description: The user name for logging in to the hosts.
                default: root
              port:
                type: int
                description: 'The SSH port that mesosctl connects to, such as a forwarded one. Between themselves,
                  the hosts use the port that sshd listens on. Range: 1-65535.'
                default: 22
          ssh_keys:
            type: dict
            description: Which of its own SSH keys mesosctl installs on the hosts.
            options:
              operator_key:
                type: bool
                description: 'Give the SSH user a permanent key. Default: yes, unless a new cluster''s login
                  used a certificate, Kerberos or a code.'
              authorized_keys:
                type: str
                description: C(unmanaged) leaves all authorized_keys files to another tool, such as Puppet.
                choices:
                  - managed
                  - unmanaged
                default: managed
          unmanaged_files:
            type: list
            description: 'Shared files that mesosctl leaves to another program, such as Puppet. It neither
              writes nor restores them. Example: C([/etc/docker/daemon.json]).'
          mesos:
            type: dict
            description: Masters and agents.
            options:
              prefix:
                type: str
                description: Where Mesos is installed.
                default: /usr/local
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
          host_keys:
            type: list
            description: 'Pinned SSH host keys. Default: those that C(mesosctl hosts trust) stored.'
      mesosctl_groups:
        type: dict
        description: 'Other names for the groups, such as C({zookeeper: servers}). With C(""), no host has
          that role.'
      mesosctl_accept:
        type: list
        description: The ids of the refusals to override.
