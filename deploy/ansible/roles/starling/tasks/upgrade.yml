# Upgrades this host if all members are healthy, and waits until they are healthy again. Run it on one host at a time.
- ansible.builtin.import_tasks: facts.yml

- name: Upgrade this host
  when: starling_installed.stdout != 'installed ' ~ starling_version
  block:
    - name: Check that it is safe to upgrade
      ansible.builtin.command: starling cluster upgrade --check --to {{ starling_version }} --within {{ starling_equal_within }}
      changed_when: false

    - ansible.builtin.import_tasks: package.yml

- ansible.builtin.import_tasks: facts.yml

- name: Check that the node runs the new release
  ansible.builtin.command: starling status --json
  register: starling_status
  changed_when: false
  failed_when: starling_status.rc != 0 or (starling_status.stdout | from_json).version != starling_version

- name: Wait until this host is in sync with all members
  ansible.builtin.command: starling check --all --within {{ starling_equal_within }}
  changed_when: false
