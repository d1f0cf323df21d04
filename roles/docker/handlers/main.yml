---
# For your own tasks that change the service's configuration. The role restarts it after its own changes.
# Without live-restore, this ends the host's containers.
- name: Restart Docker
  ansible.builtin.service:
    name: docker
    state: restarted
  throttle: 1
