# init.sh COMMAND...: the first process inside a container or a root. Passes signals on. At the end it changes the
# owner of all new files to the caller, since this process runs as root and the caller may not.
set -eu
cd "$STARLING_FOLDER"

give_back() {
  case $STARLING_INSIDE:$STARLING_OWNER in
    native:* | *:0:*) ;;
    # The nodes of `up` run as root, and would not restart in a directory that has changed its owner.
    *) find "$STARLING_TOP" -xdev -user 0 \( -type s -o ! -path '*/build/run/up/cluster/*' \) \
      -exec chown -h "$STARLING_OWNER" {} + 2> /dev/null || true ;;
  esac
}

if [ "$STARLING_INSIDE" = native ]; then
  exec "$@"
elif [ -t 0 ]; then # The terminal sends its signals to all processes.
  trap : INT QUIT
  "$@" && status=0 || status=$?
else
  exec 3<&0 # The shell gives a background command no standard input by itself.
  "$@" <&3 3<&- &
  child=$!
  exec 3<&-
  trap 'kill -TERM "$child" 2> /dev/null || true' INT TERM
  while :; do
    wait "$child" && status=0 || status=$?
    kill -0 "$child" 2> /dev/null || break
  done
fi
give_back
exit "$status"
