---
- name: Read the host's key, for the known hosts among the nodes
  mesosctl_chapters:
    inventory: "{{ ssh_keys_inventory }}"
    read_host_key: true
  register: ssh_keys_read

- name: Accept the operator's key and the nodes' key on the masters, whose nodes' key all control machines share
  mesosctl_chapters:
    inventory: "{{ ssh_keys_inventory }}"
    chapters: [ssh_keys]
    host_keys: ssh_keys_read
    step_timeout: "{{ ssh_keys_step_timeout }}"
  when: inventory_hostname in groups["mesos_master"] | default([])

- name: Accept the operator's key and the nodes' key on the other hosts
  mesosctl_chapters:
    inventory: "{{ ssh_keys_inventory }}"
    chapters: [ssh_keys]
    host_keys: ssh_keys_read
    step_timeout: "{{ ssh_keys_step_timeout }}"
  when: inventory_hostname not in groups["mesos_master"] | default([])
