# Upgrades this host if all members are well, and waits until they are well again. Run it on one host at a time.
- ansible.builtin.import_tasks: facts.yml

- name: Count the hosts that must leave 0.1
  ansible.builtin.set_fact:
    starling_leaving_01: "{{ 0 if starling_version.startswith('0.1.') else ansible_play_hosts_all | map('extract', hostvars)
                             | selectattr('starling_installed', 'defined') | map(attribute='starling_installed.stdout')
                             | select('match', 'installed 0[.]1[.]') | list | length }}"
    starling_was_01: "{{ starling_installed.stdout.startswith('installed 0.1.') }}"

- name: Say that the cluster is split meanwhile
  ansible.builtin.debug:
    msg: Nodes of 0.1 get no link to newer ones. They exchange their writes when all hosts are upgraded.
  when: starling_leaving_01 | int > 0

- name: Upgrade this host
  when: starling_installed.stdout != 'installed ' ~ starling_version
  block:
    - name: Check that a host may be upgraded now
      ansible.builtin.command: starling upgrade --check --to {{ starling_version }} --within {{ starling_equal_within }}
      changed_when: false
      when: starling_leaving_01 | int in [0, ansible_play_hosts_all | length]

    - ansible.builtin.import_tasks: package.yml

- ansible.builtin.import_tasks: facts.yml

- name: Check that the node runs the new release
  ansible.builtin.command: starling status --json
  register: starling_status
  changed_when: false
  failed_when: starling_status.rc != 0 or (starling_status.stdout | from_json).version != starling_version

- name: Wait until this host is equal with all members
  ansible.builtin.command: starling check --all --within {{ starling_equal_within }}
  changed_when: false
  when: starling_leaving_01 | int <= (1 if starling_was_01 | bool else 0)  # No other host has 0.1.
