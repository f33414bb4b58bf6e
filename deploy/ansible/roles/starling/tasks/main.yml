# Installs Starling where it is missing, and makes all hosts members of one cluster. It upgrades nothing.
- ansible.builtin.import_tasks: facts.yml

- ansible.builtin.import_tasks: package.yml
  when: not starling_installed.stdout.startswith('installed ')

- name: Create the configuration
  ansible.builtin.command:
    argv: [starling, init, --name, "{{ starling_name }}"]
    creates: /etc/starling/starling.toml

- name: Start the node
  ansible.builtin.systemd:
    name: starlingd
    enabled: true
    state: started
  timeout: 600  # A node in its first sync would block the play. The sync continues.

- name: Ask whether the node is a member of a cluster
  ansible.builtin.command: starling status --json
  register: starling_status
  changed_when: false

- name: Note which hosts must join
  ansible.builtin.set_fact:
    starling_is_alone: "{{ (starling_status.stdout | from_json).roster_members <= 1 }}"

- name: Let these hosts join
  vars:
    alone: "{{ ansible_play_batch | zip(ansible_play_batch | map('extract', hostvars, 'starling_is_alone') | map('bool'))
               | selectattr(1) | map('first') | list }}"
    members: "{{ ansible_play_batch | reject('in', alone) | list }}"
    # If the first host was set up anew, it must join the others, and not begin a second cluster.
    inviter: "{{ members | first if members and starling_first_host in alone else starling_first_host }}"
    joiners: "{{ alone | reject('eq', inviter) | list }}"
  when: joiners | length > 0
  block:
    - name: Make one invitation for all of them
      ansible.builtin.command: starling invite --quiet --uses {{ joiners | length }}
      delegate_to: "{{ inviter }}"
      run_once: true
      register: starling_invitation
      no_log: true

    - name: Join
      ansible.builtin.command: starling join {{ starling_invitation.stdout }}
      when: inventory_hostname in joiners
      register: starling_joined
      failed_when: false
      no_log: true

    - name: Say why a host could not join
      ansible.builtin.fail:
        msg: "{{ starling_joined.stderr }}"
      when: starling_joined.rc | default(0) != 0
