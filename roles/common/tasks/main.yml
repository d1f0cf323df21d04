---
- name: Write host names, open the firewall, and raise the limits
  mesosctl_chapters:
    inventory: "{{ common_inventory }}"
    chapters: [lost_hosts, hosts_file, firewall, limits, needrestart]
    step_timeout: "{{ common_step_timeout }}"
