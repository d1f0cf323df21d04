---
# For the roles' handlers: restarts a service on the notified hosts, in the same order as after a role's own changes.
# The request stays on the host, so a restart that is refused now is made by the next run.
- name: Note that the service has to restart
  mesosctl_chapters:
    inventory: "{{ common_inventory }}"
    chapters: "{{ common_chapters }}"
    shared: "{{ common_shared | default(omit) }}"
    request_restart: true

- name: Restart it in the safe order
  ansible.builtin.include_tasks: service.yml
