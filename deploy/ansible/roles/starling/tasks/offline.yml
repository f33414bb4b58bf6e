# Sets starling_skipped to the reason why this host is offline, or to the empty string.
- name: Check whether the host and its service are running
  ansible.builtin.command: systemctl is-active starlingd
  register: starling_service
  changed_when: false
  failed_when: false
  check_mode: false
  ignore_unreachable: true
  any_errors_fatal: false  # Otherwise an unreachable host still ends the play.

# A service that has failed is not "inactive", so it stops the upgrade below.
- name: Record whether the host is offline
  ansible.builtin.set_fact:
    starling_skipped: >-
      {{ 'unreachable' if starling_service is unreachable else
         'starlingd is stopped' if starling_service.stdout == 'inactive' else '' }}
