# Upgrades this satellite. If it was in sync before, it must be so again. If it was not, it is upgraded anyway, because its
# upstream may refuse the old release. If the host is offline, this does nothing but set starling_skipped to the reason.
- ansible.builtin.import_tasks: offline.yml

- when: starling_skipped == ''
  block:
    - ansible.builtin.import_tasks: facts.yml

    - name: Upgrade this satellite
      when: starling_installed.stdout != 'installed ' ~ starling_version
      block:
        - ansible.builtin.import_tasks: copy.yml

        - name: Check whether the satellite is in sync
          ansible.builtin.command: starling check --within 30s
          register: starling_before
          failed_when: starling_before.rc > 1
          changed_when: false

        - ansible.builtin.import_tasks: package.yml

        - name: Wait until the satellite is in sync again
          ansible.builtin.command: starling check --within {{ starling_equal_within }}
          when: starling_before.rc | default(1) == 0
          changed_when: false

    - name: Check that the node runs the new release
      ansible.builtin.command: starling status --json
      register: starling_status
      changed_when: false
      failed_when: starling_status.rc != 0 or (starling_status.stdout | from_json).version != starling_version

    - name: Name the satellites that are not in sync
      ansible.builtin.debug:
        msg: "{{ inventory_hostname }} is not in sync: {{ (starling_status.stdout | from_json).satellite.why_not_in_sync }}"
      when: starling_status is not skipped and (starling_status.stdout | from_json).satellite.state != 'in_sync'
