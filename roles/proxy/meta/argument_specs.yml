---
argument_specs:
  main:
    short_description: The proxy settings of every tool, as mesosctl bootstrap sets them
    description:
      - >-
        Sets the proxy for login shells, wget, Docker, Maven, git (with socat for C(git://)), the package manager and
        sudo. Adds the authority of a proxy that intercepts TLS (C(mesosctl_cluster.proxy.ca)) to the trust store.
        Restores the former settings of tools that are switched off in the inventory.
        Running agents, the ingress and Alertmanager get a new proxy from their own roles.
      - The entry point C(settings) lists the settings that it reads.
    options:
      proxy_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      proxy_step_timeout:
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
          proxy:
            type: dict
            description: The HTTP proxy.
            options:
              http:
                type: str
                description: 'Proxy for http. Example: C(http://proxy.example.com:8080/).'
              https:
                type: str
                description: 'Proxy for https. Example: C(http://proxy.example.com:8080/).'
              ftp:
                type: str
                description: 'Proxy for ftp. Example: C(http://proxy.example.com:8080/).'
              username:
                type: str
                description: 'User name at the proxy. Example: C(alice).'
              password:
                type: str
                description: 'Password at the proxy. A secret: take it from a vault, or write C(env:NAME)
                  or C(file:PATH).'
              credentials_for:
                type: str
                description: 'Who gets the user name and password. users: root, the SSH user, C(proxy.users),
                  the package manager, Docker''s engine and the agents'' downloads. tasks: also the tasks
                  without an image. everyone: every account.'
                choices:
                  - users
                  - tasks
                  - everyone
                default: users
              ca:
                type: str
                description: 'The CA certificate of a proxy that intercepts TLS. mesosctl makes the hosts
                  trust it. Example: C(proxy-ca.pem).'
              no_proxy:
                type: dict
                description: The hosts, domains and networks that are reached without the proxy. mesosctl
                  translates them into each tool's own notation.
                options:
                  hosts:
                    type: list
                    description: Host names and addresses that are reached without the proxy. Each must
                      match exactly.
                    default:
                      - localhost
                      - 127.0.0.1
                  domains:
                    type: list
                    description: 'Domains that are reached without the proxy, including all names below
                      them. Example: C([corp.example.com]).'
                  cidrs:
                    type: list
                    description: 'Networks that are reached without the proxy, in CIDR notation. Example:
                      C([10.0.0.0/8]).'
                  nodes:
                    type: bool
                    description: Reach every host of the cluster without the proxy, by its name and by its
                      address.
                    default: true
              tools:
                type: dict
                description: Tools whose proxy is set. Switching one off restores its previous settings.
                options:
                  profile:
                    type: bool
                    description: Set the proxy's variables for login shells, in /etc/profile.d/proxy.sh.
                    default: true
                  agent:
                    type: bool
                    description: 'Set the proxy''s variables for the agent''s downloads and for tasks without
                      an image, in /etc/mesos-agent-proxy.sh. Default: the same as C(profile).'
                  wget:
                    type: bool
                    description: Set the proxy in the system's wgetrc, and in that of each user in C(proxy.users).
                    default: true
                  docker:
                    type: bool
                    description: Let the Docker engine pull images through the proxy.
                    default: true
                  maven:
                    type: bool
                    description: Set the proxy in Maven's settings.xml.
                    default: true
                  git:
                    type: bool
                    description: Set the proxy in git's http.proxy and core.gitProxy.
                    default: true
                  packages:
                    type: bool
                    description: Let apt, dnf or yum download packages through the proxy.
                    default: true
                  sudo:
                    type: bool
                    description: Keep the proxy's variables through sudo.
                    default: true
                  containers:
                    type: bool
                    description: Set the proxy's variables in Docker tasks, unless the app's own C(env)
                      sets them. Needs the bundled runtime.
                    default: false
              users:
                type: list
                description: Users who get the proxy's credentials, and whose own files (~/.wgetrc, ~/.m2/settings.xml)
                  are written. Root is always among them.
                default:
                  - root
          no_proxy:
            type: dict
            description: The same as C(proxy.no_proxy), for a proxy that is one address.
            options:
              hosts:
                type: list
                description: Host names and addresses that are reached without the proxy. Each must match
                  exactly.
                default:
                  - localhost
                  - 127.0.0.1
              domains:
                type: list
                description: 'Domains that are reached without the proxy, including all names below them.
                  Example: C([corp.example.com]).'
              cidrs:
                type: list
                description: 'Networks that are reached without the proxy, in CIDR notation. Example: C([10.0.0.0/8]).'
              nodes:
                type: bool
                description: Reach every host of the cluster without the proxy, by its name and by its address.
                default: true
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
