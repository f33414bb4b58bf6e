- name: Upgrade one host at a time, stopping at the first failure
  hosts: starling
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role:
        name: starling
        tasks_from: upgrade
