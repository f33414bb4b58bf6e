# Upgrades this host if all running members are healthy, and waits until they are healthy again. Run it on one host at a time.
# If the host is offline, it does nothing but set starling_skipped to the reason.
- ansible.builtin.import_tasks: offline.yml

- when: starling_skipped == ''
  block:
    - ansible.builtin.import_tasks: facts.yml

    - name: Upgrade this host
      when: starling_installed.stdout != 'installed ' ~ starling_version
      block:
        - ansible.builtin.import_tasks: copy.yml

        # The installed release may be 0.4.0, which has no --skip-offline. The new command works with the old daemon.
        # Until it is installed, it has to be started through its own loader.
        - name: Check that it is safe to upgrade
          ansible.builtin.shell: |
            set -e
            new=$(mktemp -d /var/cache/starling.XXXXXX)
            trap 'rm -r "$new"' EXIT
            dpkg-deb --extract /var/cache/starling.deb "$new"
            "$new"/usr/lib/starling/lib/ld-linux* "$new/usr/lib/starling/starling" cluster upgrade --check --skip-offline \
              --to {{ starling_version | quote }} --within {{ starling_equal_within | quote }}
          changed_when: false

        - name: Count the members that this host reaches
          ansible.builtin.command: starling members --json
          register: starling_before
          failed_when: false
          changed_when: false

        - ansible.builtin.import_tasks: package.yml

    - ansible.builtin.import_tasks: facts.yml

    - name: Check that the node runs the new release
      ansible.builtin.command: starling status --json
      register: starling_status
      changed_when: false
      failed_when: starling_status.rc != 0 or (starling_status.stdout | from_json).version != starling_version

    - name: Wait until this host is in sync with all running members
      ansible.builtin.command: starling check --all --skip-offline --json --within {{ starling_equal_within }}
      register: starling_check
      changed_when: false

    - name: Check that the upgrade has not cut this host off
      ansible.builtin.assert:
        that: (starling_check.stdout | from_json).members_equal > 1
        fail_msg: "{{ inventory_hostname }} no longer reaches any member; run starling doctor there"
        quiet: true
      when:
        - starling_before is not skipped
        - (starling_before.stdout | from_json).members | selectattr('state', 'eq', 'alive') | list | length > 1

    - name: Name the members that were not checked
      ansible.builtin.debug:
        msg: "Offline members: {{ (starling_check.stdout | from_json).ignored | map(attribute='name') | join(', ') }}"
      when: starling_check is not skipped and (starling_check.stdout | from_json).ignored | length > 0
