---
argument_specs:
  main:
    short_description: The Docker engine of Mesos agents, as mesosctl bootstrap sets it up
    description:
      - >-
        Sets up Docker's repository if the inventory selects it, and a running engine.
      - The entry point C(settings) lists the settings that it reads.
    options:
      docker_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      docker_step_timeout:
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
          unmanaged_files:
            type: list
            description: 'Shared files that mesosctl leaves to another program, such as Puppet. It neither
              writes nor restores them. Example: C([/etc/docker/daemon.json]).'
          docker:
            type: dict
            description: The Docker engine of the agents.
            options:
              source:
                type: str
                description: Where the Docker engine is installed from. C(auto) is the system's package
                  on Debian, and Docker's repository on RHEL. With C(none), you install it yourself.
                choices:
                  - auto
                  - os
                  - docker
                  - none
                default: auto
              repository:
                type: str
                description: Docker's repository, or a mirror of it.
                default: https://download.docker.com
              rpm_folder:
                type: str
                description: The folder of Docker's repository that hosts of the RHEL family use. C(auto)
                  chooses rhel on RHEL itself and on release 8, and centos otherwise.
                choices:
                  - auto
                  - rhel
                  - centos
                default: auto
              channel:
                type: str
                description: Channel of the repository.
                default: stable
              gpg_key:
                type: str
                description: 'Address of the repository''s signing key. Default: the key under C(repository).
                  Example: C(https://mirror.example.com/docker/gpg).'
              logins:
                type: dict
                description: 'Logins with which agents pull images, by registry; Docker Hub is docker.io.
                  Needs the bundled runtime. Example: C({registry.example.com: {username: deploy, password:
                  env:REGISTRY_PASSWORD}}).'
              mirrors:
                type: list
                description: 'Registries that are asked for the images of Docker Hub first. Example: C([https://mirror.example.com:5000]).'
              authorities:
                type: dict
                description: 'The file with the CA certificate of each registry or mirror that has a private
                  CA. Example: C({registry.example.com: registry-ca.pem}).'
              live_restore:
                type: bool
                description: Leave Docker's C(live-restore) on, so that containers survive its restarts.
                  Needs the bundled runtime.
                default: true
              settings:
                type: dict
                description: 'Settings for the agents'' daemon.json, under Docker''s own keys. Example:
                  C({data-root: /srv/docker}).'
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
          docker_settings:
            type: dict
            description: 'Settings of this host''s Docker, in addition to C(docker.settings). C(null) leaves
              one of those out. Example: C({data-root: /srv/docker}).'
      mesosctl_groups:
        type: dict
        description: 'Other names for the groups, such as C({zookeeper: servers}). With C(""), no host has
          that role.'
      mesosctl_accept:
        type: list
        description: The ids of the refusals to override.
