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

- name: Name the hosts that were skipped
  hosts: starling
  gather_facts: false
  tasks:
    - name: Run this playbook again when these hosts are back
      ansible.builtin.debug:
        msg: "{{ inventory_hostname }} was skipped: {{ starling_skipped }}"
      when: starling_skipped != ''
