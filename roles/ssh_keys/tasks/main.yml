---
- name: Accept the operator's key and the nodes' key
  mesosctl_chapters:
    inventory: "{{ ssh_keys_inventory }}"
    chapters: [ssh_keys]
    step_timeout: "{{ ssh_keys_step_timeout }}"
