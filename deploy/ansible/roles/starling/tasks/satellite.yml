# Installs Starling where it is missing, and makes the host a satellite. It never upgrades a host, and never converts a member.
- name: Check the invitation
  ansible.builtin.assert:
    that: (starling_invitation | default('') | string).startswith('sat1')
    fail_msg: Set starling_invitation to the output of "starling satellites invite SCOPE".
    quiet: true

- ansible.builtin.import_tasks: install.yml

- name: Look for a store, and for the enrolment of a satellite
  ansible.builtin.stat: {path: "/var/lib/starling/{{ item }}", get_checksum: false}
  loop: [CURRENT, satellite]
  register: starling_files

- name: Check that the host is empty, or a satellite already
  ansible.builtin.assert:
    that: not starling_files.results[0].stat.exists or starling_files.results[1].stat.exists
    fail_msg: "{{ inventory_hostname }} has run as a member; first turn it into a satellite, as the manual's page Satellites describes"
    quiet: true

- name: Close the configuration to other users
  ansible.builtin.file:
    path: /etc/starling/starling.toml
    group: starling
    mode: "0640"
  diff: false

- name: Configure the invitation
  ansible.builtin.blockinfile:
    path: /etc/starling/starling.toml
    insertafter: '^\[peers\]'
    block: |
      join = {{ starling_invitation | trim | to_json }}
      upstream = {{ starling_upstreams | to_json }}
  register: starling_settings
  diff: false
  no_log: true

- name: Start the node
  ansible.builtin.systemd:
    name: starlingd
    enabled: true
    state: "{{ 'restarted' if starling_settings is changed else 'started' }}"

# This fails at once if a member refuses the host for good, and says why.
- name: Wait until the satellite is in sync with an upstream
  ansible.builtin.command: starling check --within {{ starling_equal_within }}
  register: starling_check
  until: starling_check.rc != 2  # The node restarts itself when it has enrolled.
  retries: 3
  delay: 2
  changed_when: false
