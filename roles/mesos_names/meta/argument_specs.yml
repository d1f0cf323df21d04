---
argument_specs:
  main:
    short_description: Names and VIPs, as mesosctl bootstrap sets them up
    description:
      - >-
        Runs names and VIPs on every agent if C(names.enabled) is set. It has no group of its own.
      - The entry point C(settings) lists the settings that it reads.
    options:
      mesos_names_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      mesos_names_step_timeout:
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
          unmanaged_files:
            type: list
            description: 'Shared files that mesosctl leaves to another program, such as Puppet. It neither
              writes nor restores them. Example: C([/etc/docker/daemon.json]).'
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
              agent:
                type: dict
                description: The program of the agents, mesos-agent.
                options:
                  port:
                    type: int
                    description: 'Port of the agents. Range: 1-65535.'
                    default: 5051
          marathon:
            type: dict
            description: 'Marathon: the hosts with the role marathon.'
            options:
              port:
                type: int
                description: 'Port of the web interface and the API. Range: 1-65535.'
                default: 8080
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
