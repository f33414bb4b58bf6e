# Chooses the environment in which builds and tests run, in this order of preference:
#   native     this host, if it is a Debian 13 with the packages
#   container  the toolchain image with the checkout mounted, if a Docker Engine answers
#   root       a Debian 13 in build/root, entered with chroot, if the caller is root
# There tools/dev is started again, with STARLING_INSIDE set to the name of the environment.

toolchain=$top/deploy/toolchain
toolchain_hash() { cat "$toolchain"/* | sha256sum | cut -c 1-12; }

# How much of the toolchain this verb needs: "build", or "test", which includes it. See the Dockerfile there.
toolset="test"
package_lists() { if [ "$toolset" = build ]; then echo packages; else echo packages test-packages; fi; }
packages() { for list in $(package_lists); do sed 's/#.*//' "$toolchain/$list"; done; }

is_native() {
  [ "$(. /etc/os-release 2> /dev/null && echo "${VERSION_CODENAME:-}")" = trixie ] || return 1
  missing=
  for package in $(packages); do
    case $(dpkg-query -W -f '${db:Status-Status}' "$package" 2> /dev/null) in
      installed) ;;
      *) missing="$missing $package" ;;
    esac
  done
  [ -z "$missing" ]
}

engine_answers() {
  command -v docker > /dev/null 2>&1 || return 1
  timeout 20 docker version --format '{{.Server.Version}}' > /dev/null 2>&1
}

can_make_root() {
  [ "$(id -u)" = 0 ] && command -v unshare > /dev/null 2>&1 && command -v chroot > /dev/null 2>&1 ||
    return 1
  # In a container, root may not be allowed to mount.
  unshare -m true 2> /dev/null && need_debootstrap
}

choose_way() {
  [ -z "${way:-}" ] || return 0
  mkdir -p "$top/build/log" "$top/build/run"
  if is_native; then
    way=native where="on this Debian 13 host"
  elif engine_answers; then
    ensure_image
    way=container where="in a container ($image)"
  elif can_make_root; then
    ensure_root
    way=root where="in a Debian 13 chroot in build/root (Docker is not available)"
  else
    give_up "cannot build here: this host is not Debian 13 with the required packages, Docker is not available," \
      "and only root can create a Debian 13 chroot. Do one of the following:" \
      "  on Debian 13:  apt-get install$(packages | tr -s '\n' ' ')" \
      "  anywhere:      install Docker Engine and get permission to use it (\"docker version\" must work)" \
      "  on Debian or Ubuntu:  apt-get install debootstrap util-linux, and run this as root"
  fi
  [ -n "${said:-}" ] || say "running $where"
  said=yes
}

one_at_a_time() { # The caller's file descriptor 9 holds the lock until it exits.
  ! command -v flock > /dev/null 2>&1 || { exec 9> "$top/build/run/$1.lock" && flock 9; }
}

ensure_image() {
  image=starling/toolchain:$(toolchain_hash)
  [ "$toolset" = test ] || has_image "$image" || image=$image-build
  ! has_image "$image" || return 0
  one_at_a_time image
  if ! has_image "$image"; then
    base=$(base_image) || exit $?
    slowly "installing the $toolset tools on $base" "$top/build/log/image.log" \
      build_image "$image" --target "$toolset" "$toolchain" || exit 2
  fi
  exec 9>&-
}

ensure_root() {
  root=$top/build/root
  installed=$root/toolchain/$(toolchain_hash) # With the name of a toolset appended, marks it as installed.
  [ ! -e "$installed-$toolset" ] || return 0
  one_at_a_time root
  if [ ! -e "$installed-build" ]; then
    rm -rf --one-file-system "$root"
    make_tree "$root" || exit 2
    cp -r "$toolchain" "$root/toolchain"
  fi
  if [ ! -e "$installed-$toolset" ]; then
    # shellcheck disable=SC2046  # A list of words.
    slowly "installing the $toolset tools into build/root" "$top/build/log/root.log" \
      run_in_root "MIRROR=${MIRROR:-$(debian_mirror)}" "APT_OPTIONS=$(apt_options)" \
      http_proxy="${http_proxy:-$(apt_proxy)}" sh /toolchain/install $(package_lists) || exit 2
    touch "$installed-build" "$installed-$toolset"
  fi
  exec 9>&-
}

# A host behind a proxy may know certificates that a minimal Debian 13 does not. Downloads by https need them.
certificates=$top/build/run/ca-certificates.crt
share_certificates() { cp /etc/ssl/certs/ca-certificates.crt "$certificates" 2> /dev/null || true; }

# Names of the variables that are passed inside. All others are dropped, so that a build does not depend on the
# caller's environment.
passed_names() {
  for name in CI TERM NO_COLOR COLUMNS JOBS RC_PARAMS http_proxy https_proxy no_proxy \
    $(env | sed -n 's/^\(STARLING_[A-Z_]*\)=.*/\1/p' | grep -vE '_(INSIDE|OWNER|FOLDER|TOP)$'); do
    eval "[ -z \"\${$name+set}\" ]" || echo "$name"
  done
}

# enter COMMAND...: runs it in the environment of choose_way, with our standard input. Returns its exit code.
enter() { enter_by "run_in_$way" sh "$top/tools/lib/init.sh" "$@"; }

# inside VERB [ARGUMENT...]: runs tools/dev in that environment, wherever the caller is.
inside() {
  [ -z "${STARLING_INSIDE:-}" ] || { "$top/tools/dev" "$@"; return; }
  choose_way
  STARLING_APT_OPTIONS=$(apt_options)
  export STARLING_APT_OPTIONS
  enter "$top/tools/dev" "$@"
}

# enter_by RUNNER COMMAND...: lets RUNNER run it, with the environment variables that it needs inside.
enter_by() {
  runner=$1
  shift
  for name in $(passed_names); do
    eval "value=\$$name"
    set -- "$name=$value" "$@"
  done
  case $PWD/ in "$top"/*) here=$PWD ;; *) here=$top ;; esac
  set -- env STARLING_INSIDE="$way" STARLING_OWNER="$(id -u):$(id -g)" STARLING_FOLDER="$here" \
    STARLING_TOP="$top" LANG=C.UTF-8 \
    CCACHE_DIR="$top/build/ccache" CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros \
    GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=safe.directory GIT_CONFIG_VALUE_0="$top" "$@"
  "$runner" "$@"
}

run_in_native() { ${hand_over:-} "$@"; }

terminal_option() {
  if [ -t 0 ] && [ -t 2 ]; then echo -t; fi
}

published_port= # A port of the container that is forwarded from the host's loopback address.

run_in_container() {
  terminal=$(terminal_option)
  # NET_ADMIN lets tests cut connections in the container's own network. SYS_ADMIN lets them make more networks and
  # small disks. The two device rules are for loop devices (block 7) and for /dev/loop-control (char 10:237).
  # The engine's profile for AppArmor forbids all mounts.
  # /tmp is a volume, because the layered file systems of some engines delay each read and sync of a test's store.
  # shellcheck disable=SC2086  # Nothing, or words.
  ${hand_over:-} docker run --rm -i $terminal --label starling.checkout="$top" --cap-add NET_ADMIN \
    --cap-add SYS_ADMIN --device-cgroup-rule 'b 7:* rwm' --device-cgroup-rule 'c 10:237 rwm' \
    ${published_port:+-p "127.0.0.1:$published_port:$published_port"} \
    --security-opt apparmor=unconfined -v /tmp -v "$top:$top" "$image" "$@"
}

run_in_root() { # With its own mounts and processes, but the host's network.
  # shellcheck disable=SC2086  # Nothing, or words.
  ${hand_over:-} unshare --mount --pid --fork --kill-child \
    sh "$top/tools/lib/root.sh" "$root" "$top" \
    env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "$@"
}
