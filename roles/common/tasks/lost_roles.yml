---
- name: Remove the services of roles that the host does not have
  mesosctl_chapters:
    inventory: "{{ common_inventory }}"
    lost_roles: true
    step_timeout: "{{ common_step_timeout }}"

- name: Remove the firewall rules that the cluster no longer needs
  mesosctl_chapters:
    inventory: "{{ common_inventory }}"
    chapters: [firewall_cleanup]
    step_timeout: "{{ common_step_timeout }}"
