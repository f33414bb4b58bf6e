# The cluster that "up" leaves running: containers (compose.sh), or processes with a network of their own.
# The processes run in one container or in namespaces. A keeper process holds these, and ending it ends them all.

up_name=starling-up
up_folder=$top/build/run/up
up_ports=7379,7380,7479,7480,7579,7580,7679,7680,7779,7780,7879,7880

verb_up() {
  case $* in
    "") story=up ;;
    --assurance) story=assurance ;;
    *) give_up "unknown option '$*'; run tools/dev up, or tools/dev up --assurance" ;;
  esac
  choose_way_with_runtime_image
  down_quietly
  mkdir -p "$up_folder"
  enter "$top/tools/dev" step prepare_up
  reason=$(why_no_compose)
  if [ -z "$reason" ]; then
    if ! make_image; then
      reason="the runtime image could not be built"
    elif start_composed; then
      say "started the nodes as starling:dev containers with $(compose_name) (set STARLING_CLUSTER=namespaces to use plain processes)"
      demonstrate enter_composed
      return
    else
      reason="the containers did not start: $(grep -i error "$top/build/log/compose.log" | tail -n 1)"
    fi
  fi
  say "starting processes $where instead of containers: $reason"
  start_keeper
  demonstrate enter_up
}

demonstrate() { # demonstrate ENTER: shows the cluster, how long all of it took, and how to watch it.
  shown_from=$(date +%s)
  "$1" "$top/tools/dev" step show_up "$story" || return
  note_stage "demonstration" "$shown_from"
  tell_stages
  cat <<'TEXT'

Watch the cluster live:
   in a browser    http://127.0.0.1:7380/
   in a terminal   tools/dev shell -- starling top --addr 127.0.0.1:7379
TEXT
}

verb_down() {
  down_quietly
  ! engine_answers || remove_labelled "starling.field=$top" # Left over from "dev chaos" runs that were killed.
  [ ! -e "$top/build/kubernetes/state" ] || STARLING_KUBERNETES='' "$top/tests/kubernetes/local-cluster" down
  say "removed the cluster; images and build output were kept"
}

down_quietly() {
  [ ! -e "$up_folder" ] || say "removing the running cluster and its data"
  if engine_answers; then
    for container in $(docker ps -aq --filter "label=starling.up=$top"); do
      docker rm -f -v "$container" > /dev/null
    done
    remove_composed
  fi
  if keeper=$(keeper_of_namespaces); then
    kill -KILL "$keeper" 2> /dev/null || true # unshare ignores TERM. When it ends, so do all processes in it.
    wait "$keeper" 2> /dev/null || true # Works only if the keeper is a child of this shell.
    while kill -0 "$keeper" 2> /dev/null; do sleep 0.1; done
  fi
  # Ending processes may still write files. Files of a container's root can be removed only from inside.
  tries=0
  until [ ! -e "$up_folder" ] || rm -rf "$up_folder" 2> /dev/null; do
    tries=$((tries + 1))
    sleep 0.1
    if [ $tries = 20 ]; then
      choose_way
      enter rm -rf "$up_folder"
    fi
  done
}

# Prints the process id of the keeper. Fails if no keeper of this checkout is running.
keeper_of_namespaces() {
  keeper_pid=$(cat "$up_folder/keeper.pid" 2> /dev/null) &&
    cat "/proc/$keeper_pid/cmdline" 2> /dev/null | tr '\0' ' ' | grep -qF "$top/tools/lib/" &&
    echo "$keeper_pid"
}

keeper_in_container() {
  [ "$way" = container ] &&
    [ -n "$(docker ps -q --filter "label=starling.up=$top")" ]
}

is_up() { composed_is_up || keeper_in_container || keeper_of_namespaces > /dev/null; }

start_keeper() {
  enter_by "keeper_by_$way" sh "$top/tools/lib/init.sh" \
    python3 "$top/tools/harness/isolate.py" --publish "$up_ports" --ready "$up_folder/ready" \
    -- sleep infinity
  tries=0
  until [ -e "$up_folder/ready" ]; do
    tries=$((tries + 1))
    if ! is_up || [ $tries -ge 300 ]; then
      docker logs "$up_name" >&2 2> /dev/null || cat "$up_folder/keeper.log" >&2
      down_quietly
      give_up "could not set up the cluster's network; see the output above"
    fi
    sleep 0.1
  done
}

keeper_by_container() {
  set -- "$image" "$@"
  for port in $(echo "$up_ports" | tr , ' '); do
    set -- -p "127.0.0.1:$port:$port" "$@"
  done
  docker run -d --name "$up_name" --label starling.up="$top" --label starling.checkout="$top" \
    --cap-add NET_ADMIN -v "$top:$top" "$@" > /dev/null || {
    docker rm -f "$up_name" > /dev/null 2>&1 || true
    give_up "the cluster's container did not start. Another cluster may be running, or another program may be using" \
      "one of the local ports $up_ports"
  }
}

keeper_by_root() { keep run_in_root "$@"; }

keeper_by_native() {
  if [ "$(id -u)" = 0 ]; then own_user=; else own_user=--map-root-user; fi
  keep run_in_namespaces "$@"
}

run_in_namespaces() {
  # shellcheck disable=SC2086  # Nothing, or one word.
  $hand_over unshare $own_user --mount --pid --fork --kill-child --mount-proc "$@"
}

keep() { # Runs the keeper in its own session and without our descriptors, so that it survives this shell.
  hand_over="exec setsid" "$@" > "$up_folder/keeper.log" 2>&1 < /dev/null &
  echo $! > "$up_folder/keeper.pid"
}

# enter_up COMMAND...: runs it among the processes and in the network of the running cluster.
enter_up() {
  if composed_is_up; then
    enter_composed "$@"
  else
    enter_by "among_by_$way" sh "$top/tools/lib/init.sh" "$@"
  fi
}

among_by_container() {
  terminal=$(terminal_option)
  # shellcheck disable=SC2086  # Nothing, or words.
  ${hand_over:-} docker exec -i $terminal "$up_name" "$@"
}

among_by_root() {
  among "--root" env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "$@"
}

among_by_native() {
  if [ "$(id -u)" = 0 ]; then among "" "$@"; else among "--user --preserve-credentials" "$@"; fi
}

among() { # The keeper's child is the first process inside. The file "ready" names the process that has the network.
  namespaces=$1
  shift
  first=$(ps -o pid= --ppid "$(keeper_of_namespaces)" | head -n 1 | tr -d ' ')
  # shellcheck disable=SC2086  # Nothing, or words.
  ${hand_over:-} nsenter --target "$first" --mount --pid --wd $namespaces \
    nsenter --target "$(cat "$up_folder/ready")" --net "$@"
}

# Removes build products; with --all, everything that this project has put on the machine.
verb_clean() {
  case ${1:-} in
    "" | --all) ;;
    *) give_up "unknown option '$1'; run tools/dev clean, or tools/dev clean --all" ;;
  esac
  verb_down
  [ "${1:-}" = --all ] || {
    for folder in release debug asan tsan image dist-work log; do rm -rf "${top:?}/build/$folder"; done
    say "removed the build output; add --all to remove the toolchain and caches too"
    return
  }
  if [ -e "$top/build/installed-debootstrap" ] && [ "$(id -u)" = 0 ]; then
    DEBIAN_FRONTEND=noninteractive apt-get -y purge debootstrap > /dev/null || say "debootstrap could not be removed"
  fi
  rm -rf --one-file-system "$top/build"
  ! engine_answers || remove_images
  say "removed everything that this project installed on this machine"
}

remove_images() {
  # The base comes last: the others were built on it.
  for id in $(unnamed_images; for name in starling/client starling starling/toolchain starling/builder starling/host starling/base; do
    docker image ls -q "$name"
  done); do
    docker image rm -f "$id" > /dev/null 2>&1 || true # One image may have several names.
  done
  # The mark of a base image that was pulled here, and was not there before.
  ! has_image starling/pulled ||
    docker image rm starling/pulled "${BASE:-debian:trixie-slim}" > /dev/null 2>&1 || true
}
