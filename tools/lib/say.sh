# Progress messages and errors. They go to stderr, because stdout is for results.

say() { echo "tools/dev: $*" >&2; }

give_up() { # Exits with 2: the command was wrong, or this machine cannot run it.
  for line in "$@"; do say "$line"; done
  exit 2
}

# slowly WHAT LOG COMMAND...: runs a long step with its output in LOG. Prints WHAT after two seconds, then the
# progress every ten seconds. If the step fails, prints the lines that say why.
slowly() {
  what=$1 log=$2
  shift 2
  mkdir -p "$(dirname "$log")"
  "$@" > "$log" 2>&1 < /dev/null &
  job=$!
  trap 'kill "$job" 2> /dev/null || true; exit 130' INT TERM
  began=$(date +%s) told=0
  while kill -0 "$job" 2> /dev/null; do
    sleep 0.2
    took=$(($(date +%s) - began))
    if [ "$took" -ge 2 ] && [ "$told" = 0 ]; then
      say "$what ..."
      told=2
    elif [ $((took - told)) -ge 10 ] && [ "$told" != 0 ]; then
      say "$what: $took s, $(tail -n 1 "$log" | tr '\r\t' '  ' | cut -c 1-80)"
      told=$took
    fi
  done
  trap - INT TERM
  wait "$job" && status=0 || status=$?
  note_stage "$what" "$began"
  [ "$status" != 0 ] || { [ "$told" = 0 ] || say "$what: done, $(($(date +%s) - began)) s"; return; }
  cause=$(python3 "$top/tools/lib/cause.py" "$log" 2> /dev/null || tail -n 30 "$log")
  printf 'FAILED %s\n%s\nfull output: %s\n' "$what" "$cause" "$log" | tee -a "$top/build/log/failed" >&2
  return "$status"
}

# The verbs "up" and "test" end with a table of stages and their durations, so that a slower build is noticed.
# Steps inside and outside of a container write to the same file.
stages=$top/build/log/stages

begin_stages() {
  mkdir -p "$top/build/log"
  date +%s > "$stages"
}

note_stage() { # note_stage WHAT BEGAN: adds a row for a stage that ends now. Stages below two seconds are left out.
  ended=$(date +%s)
  [ $((ended - $2)) -lt 2 ] || [ ! -e "$stages" ] || echo "$2 $ended $1" >> "$stages"
}

tell_stages() {
  sort -n "$stages" | awk -v now="$(date +%s)" '
    function clock(seconds) { return sprintf("%d:%02d", seconds / 60, seconds % 60) }
    function row(from, to, what) { printf "%7s %7s   %s\n", clock(from - began), clock(to - from), what }
    NR == 1 { began = $1; printf "\n%7s %7s   %s\n", "start", "took", "stage (minutes:seconds)"; next }
    { from = $1; to = $2; sub(/^[0-9]+ [0-9]+ /, ""); row(from, to, $0) }
    END { row(began, now, "total") }' >&2
}
