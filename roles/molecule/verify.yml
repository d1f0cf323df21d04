---
- name: Verify
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Run the acceptance checks with testinfra
      ansible.builtin.command:
        argv: [mesosctl, verify, -k, "{{ scenario_tests }}", -v]
      changed_when: false

    - name: Check the protections that every cluster gets
      when: scenario_checks_defaults | default(false)
      block:
        - name: Check that the master and Marathon use TLS and ask for a password
          ansible.builtin.uri:
            url: "https://{{ hostvars.h1.ansible_host }}:{{ item }}"
            status_code: 401
            validate_certs: false
            use_proxy: false
          loop: [5050/state, 8080/v2/apps]

        - name: Check that a task does not run as root
          ansible.builtin.command:
            argv: [mesosctl, job, run, --cmd, id -un]
          register: job
          changed_when: false
          failed_when: job.rc != 0 or 'mesos-task' not in job.stdout_lines
