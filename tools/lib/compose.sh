# Builds the runtime image and runs the cluster of deploy/compose. "up" prefers this cluster if a container
# engine and compose are available. The demonstration runs in the toolchain image, which gets the engine's socket.

compose_file=$top/deploy/compose/compose.yaml
compose_networks="10.213.79 172.31.213 192.168.213" # The first network that is free on this host is used.

# Each checkout has its own project name, so that it removes only its own containers.
project=starling-$(printf %s "$top" | cksum | cut -d ' ' -f 1)

compose() { # Uses the plugin of version 2 if it is installed, else the program of version 1.
  if docker compose version > /dev/null 2>&1; then
    docker compose -p "$project" -f "$compose_file" "$@"
  else
    docker-compose -p "$project" -f "$compose_file" "$@"
  fi
}

compose_name() {
  if docker compose version > /dev/null 2>&1; then
    echo "docker compose"
  elif docker-compose version > /dev/null 2>&1; then
    echo docker-compose
  else
    return 1
  fi
}

engine_socket() { # Prints the path of the engine's socket. Fails if the engine has none on this host.
  endpoint=${DOCKER_HOST:-$(docker context inspect --format '{{.Endpoints.docker.Host}}' 2> /dev/null)}
  case $endpoint in
    unix://*) [ -S "${endpoint#unix://}" ] && echo "${endpoint#unix://}" ;;
    *) return 1 ;;
  esac
}

# Prints why the cluster cannot run in containers. Prints nothing if it can.
why_no_compose() {
  if [ "${STARLING_CLUSTER:-}" = namespaces ]; then
    echo "STARLING_CLUSTER=namespaces is set"
  elif ! engine_answers; then
    echo "Docker is not available"
  elif ! compose_name > /dev/null; then
    echo "neither docker compose nor docker-compose is available"
  elif ! engine_socket > /dev/null; then
    echo "the Docker Engine is on another host"
  fi
}

need_local_engine() {
  engine_answers || give_up "cannot connect to Docker; start it and check that \"docker version\" works"
  engine_socket > /dev/null || give_up "the Docker Engine is on another host, but this command needs a local one"
}

# Builds the image starling:dev from the present sources.
need_runtime_image() {
  need_local_engine
  enter "$top/tools/dev" step prepare_image
  make_image
}

# tests/kubernetes runs outside the toolchain. It calls the steps below, once it knows that it needs images.
test_kubernetes() {
  python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2> /dev/null ||
    { echo "skipped: this test needs Python 3.11 or later on this machine" && exit 77; }
  exec python3 "$top/tests/kubernetes/run.py" --build "$@"
}

step_runtime_image() {
  choose_way
  need_runtime_image
}

step_previous_release() { provide_previous_release; }

# A Debian with redis-cli, which stands in for the application of the examples.
step_client_image() {
  ! has_image starling/client:1 || return 0
  base=$(base_image)
  context=$top/build/image-client
  mkdir -p "$context"
  cp "$top/deploy/toolchain/install" "$context"
  printf '%s\n' "FROM $base" 'ARG MIRROR' 'ARG APT_OPTIONS' 'COPY install /' \
    'RUN echo redis-tools | sh /install /dev/stdin' > "$context/Dockerfile"
  slowly "building an image with redis-cli" "$top/build/log/client-image.log" build_image starling/client:1 "$context"
}

build_image() { # build_image NAME [OPTION...] CONTEXT: with the package sources of this host, on $base.
  docker build --build-arg BASE="$base" \
    --build-arg MIRROR="${MIRROR:-$(debian_mirror)}" --build-arg APT_OPTIONS="$(apt_options)" \
    --build-arg http_proxy="${http_proxy:-$(apt_proxy)}" -t "$@"
}

verb_image() {
  need_local_engine
  inside step release_rocksdb
  need_runtime_image
  say "starling:dev is $(docker image inspect --format '{{.Id}}, {{.Size}}' starling:dev | awk '{
    printf "%s, %.0f MB", substr($1, 8, 12), $2 / 1000000 }')"
}

image_context=$top/build/image

build_runtime_image() { # build_runtime_image NAME [OPTION...]
  mkdir -p "$image_context"
  cp "$top/deploy/toolchain/install" "$top/deploy/compose/Dockerfile" "$top/deploy/compose/packages" "$image_context" &&
    build_image "$@" "$image_context"
}

# As choose_way. Installing the toolchain leaves a processor idle, so this also builds the part of the runtime image that
# needs no programs. If that fails, make_image tries again and reports why.
choose_way_with_runtime_image() {
  if [ -z "$(why_no_compose)" ] && ! has_image starling:libraries && base=$(base_image); then
    build_runtime_image starling:libraries --target libraries > "$top/build/log/runtime-libraries.log" 2>&1 < /dev/null &
  fi
  choose_way
  wait
}

# Makes the runtime image with the programs that step_prepare_image has put into its context.
make_image() {
  base=$(base_image) || return 1
  slowly "building the runtime image on $base" "$top/build/log/runtime-image.log" build_runtime_image starling:dev || return
  for litter in $(unnamed_images); do
    docker image rm "$litter" > /dev/null 2>&1 || true # A container may still use it.
  done
}

# Prints the runtime images of earlier builds.
unnamed_images() { docker image ls -q --filter dangling=true --filter label=starling.image; }

# Starts the containers for $story. If that fails, the reason is in build/log/compose.log.
start_composed() {
  STARLING_IMAGE=$(docker image inspect --format '{{.Id}}' starling:dev)
  STARLING_TOKEN=$(od -An -v -N32 -tx1 /dev/urandom | tr -d ' \n')
  export STARLING_IMAGE STARLING_TOKEN
  for STARLING_NET in $compose_networks; do
    export STARLING_NET
    if slowly "starting the containers" "$top/build/log/compose.log" compose_up; then return; fi
    remove_composed
    # Another network helps only if the address was in use.
    grep -qiE 'pool overlaps|address already in use|invalid pool' "$top/build/log/compose.log" || break
  done
  return 1
}

compose_up() {
  if [ "$story" = up ]; then compose --profile satellite up -d; else compose up -d; fi
}

composed_is_up() {
  engine_answers && [ -n "$(docker ps -q --filter "label=com.docker.compose.project=$project")" ]
}

remove_composed() { remove_labelled "com.docker.compose.project=$project"; }

# remove_labelled LABEL=VALUE: removes containers, volumes and networks with this label.
remove_labelled() {
  mine="label=$1"
  # shellcheck disable=SC2046  # Lists of words.
  {
    [ -z "$(docker ps -aq --filter "$mine")" ] || docker rm -f -v $(docker ps -aq --filter "$mine")
    [ -z "$(docker volume ls -q --filter "$mine")" ] || docker volume rm $(docker volume ls -q --filter "$mine")
    [ -z "$(docker network ls -q --filter "$mine")" ] || docker network rm $(docker network ls -q --filter "$mine")
  } > /dev/null
}

# enter_composed COMMAND...: runs it where it can reach the published ports and the container engine.
enter_composed() {
  ensure_image
  STARLING_PROJECT=$project STARLING_HELPER=$image STARLING_ENGINE_SOCKET=/run/starling-engine.sock
  [ "$way" != native ] || STARLING_ENGINE_SOCKET=$(engine_socket)
  export STARLING_PROJECT STARLING_HELPER STARLING_ENGINE_SOCKET
  if [ "$way" = native ]; then enter "$@"; else enter_by beside_composed sh "$top/tools/lib/init.sh" "$@"; fi
}

beside_composed() {
  terminal=$(terminal_option)
  # shellcheck disable=SC2086  # Nothing, or words.
  ${hand_over:-} docker run --rm -i $terminal --label starling.checkout="$top" --network host \
    --security-opt label=disable -v "$(engine_socket):/run/starling-engine.sock" -v "$top:$top" "$image" "$@"
}
