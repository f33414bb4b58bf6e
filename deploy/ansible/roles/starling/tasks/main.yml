# Installs Starling where it is missing, and makes all hosts members of one cluster. It never upgrades a host.
- name: Check the join token
  ansible.builtin.assert:
    that: starling_token | default('') | string | length >= 32
    fail_msg: Set starling_token to a random string of at least 32 characters, for example from "openssl rand -hex 32".
    quiet: true

- ansible.builtin.import_tasks: install.yml

- name: Get the node's status
  ansible.builtin.command: starling status --json
  register: starling_status
  changed_when: false
  failed_when: false

- name: Look for the enrolment of a satellite
  ansible.builtin.stat: {path: /var/lib/starling/satellite, get_checksum: false}
  register: starling_enrolment

- name: Check that the host is no satellite, which must never get the token
  ansible.builtin.assert:
    that: not starling_enrolment.stat.exists
    fail_msg: "{{ inventory_hostname }} is a satellite; move it to the group starling_satellites"
    quiet: true

- name: Record which hosts are ready members
  ansible.builtin.set_fact:
    starling_is_member: "{{ (starling_status.stdout | default('{}', true) | from_json).ready | default(false) }}"

- name: Install the token (a running node reloads it automatically)
  ansible.builtin.copy:
    content: "{{ starling_token }}\n"
    dest: /etc/starling/token
    group: starling
    mode: "0640"
  register: starling_token_file
  no_log: true

# Members do not add the token automatically after an expulsion, or if they were started without a token.
- name: Add a new token to the cluster
  ansible.builtin.command: starling cluster token add /etc/starling/token
  when: starling_token_file is changed and starling_is_member | bool

- name: Configure the token and the seeds
  ansible.builtin.blockinfile:
    path: /etc/starling/starling.toml
    insertafter: '^\[peers\]'
    block: |
      token_file = "/etc/starling/token"
      seeds = {{ starling_seeds | to_json }}
  diff: false  # The file may contain secret settings.

- name: Configure the founders if there is no cluster yet
  ansible.builtin.lineinfile:
    path: /etc/starling/starling.toml
    insertafter: '^\[peers\]'
    regexp: '^founders ='
    line: "founders = {{ starling_founders | to_json }}"
  when:
    # A host that is missing from this run may be a member.
    - groups['starling'] | difference(ansible_play_batch) | length == 0
    - ansible_play_batch | map('extract', hostvars, 'starling_is_member') | map('bool') | select | list | length == 0
  register: starling_founding
  diff: false  # The file may contain secret settings.

# The service of release 0.4 does not finish starting until it is ready, and a founder is not ready until the others have started.
- name: Start the node
  ansible.builtin.systemd:
    name: starlingd
    enabled: true
    state: "{{ 'restarted' if starling_founding is changed else 'started' }}"
    no_block: true

- name: Wait until the node has joined and finished its first sync
  ansible.builtin.command: starling status --json
  register: starling_status
  until: (starling_status.stdout | default('{}', true) | from_json).ready | default(false)
  retries: 200
  delay: 3
  changed_when: false

- name: Remove the founders setting so that hosts that lose their disks cannot create a second cluster
  ansible.builtin.lineinfile:
    path: /etc/starling/starling.toml
    regexp: '^founders ='
    state: absent
  diff: false  # The file may contain secret settings.
