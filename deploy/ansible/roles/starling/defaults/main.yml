# starling_version has no default, so that upgrades are always explicit.
# starling_token (for members) and starling_invitation (for satellites) have no defaults either. Keep them in a vault.

# The directory that contains the release packages, on the Ansible control node.
starling_release_folder: "{{ playbook_dir }}/../../build/dist"
# The hosts that the others join through. Every host must be able to resolve their names and reach them on port 7381.
starling_seed_hosts: "{{ groups['starling'][:3] }}"
starling_seeds: "{{ starling_seed_hosts | product([':7381']) | map('join') | list }}"
# The node names of the seeds. Set this too if you change starling_name.
starling_founders: "{{ starling_seed_hosts }}"
starling_name: "{{ inventory_hostname }}"
# For satellites: the members to connect to, as HOST:PORT. If there are none, the addresses of the scope apply.
starling_upstreams: []
# How long to wait for a host to get in sync.
starling_equal_within: 5m
