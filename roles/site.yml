---
# What `mesosctl bootstrap` and `start-cluster` do. Each role has its name as a tag.
# The first play changes no host. It puts those of the cluster into the groups that the other plays are for; '!all' stands
# for an empty group. The strategy is fixed, because hosts wait for their turn to restart a service.
- name: Check the cluster
  hosts: all
  gather_facts: false
  strategy: linear
  tags: [always]
  tasks:
    - name: Check the cluster, and find its hosts
      ansible.builtin.import_role:
        name: common
        tasks_from: hosts

- name: Prepare every host
  hosts: "{{ groups.mesosctl_members | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: ssh_keys
      tags: [ssh_keys]
    - role: common
      tags: [common]
    - role: selinux
      tags: [selinux]
    - role: proxy
      tags: [proxy]

- name: Run a Docker engine on every agent
  hosts: "{{ groups.mesosctl_mesos_agent | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: docker
      tags: [docker]

- name: Run ZooKeeper
  hosts: "{{ groups.mesosctl_zookeeper | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: zookeeper
      tags: [zookeeper]

- name: Run the masters
  hosts: "{{ groups.mesosctl_mesos_master | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: mesos_master
      tags: [mesos_master]

- name: Run names and VIPs, if they are enabled
  hosts: "{{ groups.mesosctl_mesos_agent | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: mesos_names
      tags: [mesos_names]

- name: Run the agents
  hosts: "{{ groups.mesosctl_mesos_agent | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: mesos_agent
      tags: [mesos_agent]

- name: Run Marathon
  hosts: "{{ groups.mesosctl_marathon | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: marathon
      tags: [marathon]

- name: Run the ingress
  hosts: "{{ groups.mesosctl_mesos_ingress | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: mesos_ingress
      tags: [mesos_ingress]

- name: Watch every host, if one has the role monitoring
  hosts: "{{ groups.mesosctl_members | default('!all') }}"
  gather_facts: false
  strategy: linear
  roles:
    - role: monitoring
      tags: [monitoring]

- name: Remove what hosts no longer do
  hosts: "{{ groups.mesosctl_present_and_former | default('!all') }}"
  gather_facts: false
  strategy: linear
  tags: [lost_roles]
  tasks:
    - name: Remove the services of lost roles
      ansible.builtin.import_role:
        name: common
        tasks_from: lost_roles
