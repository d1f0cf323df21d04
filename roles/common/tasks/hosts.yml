---
- name: Survey the cluster's hosts, and make the safety checks
  mesosctl_hosts:
  run_once: true
  register: common_found

- name: Group the cluster's hosts by what they do
  ansible.builtin.add_host:
    name: "{{ item.key }}"
    groups: "{{ item.value }}"
  loop: "{{ common_found.hosts | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
  changed_when: false
