#cloud-config
# Installs Starling on first boot and joins a cluster. Replace these three values:
#   the URL of the package for the host's architecture
#   CHECKSUM     the package's checksum from SHA256SUMS
#   INVITATION   from a member: starling invite --uses 20 --valid 24h
#                or, for satellites: starling satellites invite SCOPE --valid 24h
# Programs on a host can often read its user data, so keep --uses and --valid as low as you can.
# To upgrade later, use deploy/ansible/upgrade.yml.
packages: [curl]
runcmd:
  - |
    set -e
    curl -fsSL --retry 10 --retry-all-errors -o /var/cache/starling.deb https://files.example/starling.deb
    echo 'CHECKSUM  /var/cache/starling.deb' | sha256sum -c
    apt-get install -y /var/cache/starling.deb
    # The inviting member may be unreachable for a while.
    for try in $(seq 60); do starling join 'INVITATION' && exit; sleep 10; done
    exit 1
