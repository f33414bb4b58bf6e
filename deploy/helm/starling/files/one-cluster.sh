# Waits until at least $NODES pods behind the name $PEERS are ready, and all ready pods list each other as live members.
# Pods that are not ready fail the check, unless $STAGE is "founding". The script gives up after $TIMEOUT seconds.
# The check compares ids, because a pod that has lost its volume keeps its name.
trap 'exit 1' TERM
get() { timeout 3 wget -q -Y off -O - "http://$1:7380/$2" 2> /dev/null; }
ids() { tr '{' '\n' | grep "$1" | grep -o '^"id":"[0-9a-f]*"' | cut -d '"' -f 4; }

check() {
  ready='' members='' count=0
  for pod in $(nslookup -type=a "$PEERS." | awk '/^Name:/ { getline; print $2 }' | sort); do
    if get "$pod" readyz > /dev/null && id=$(get "$pod" api/v1/members | ids '"self":true') && [ -n "$id" ]; then
      ready="$ready $pod" members="$members $id" count=$((count + 1))
    else
      echo "$pod is not ready: $(get "$pod" api/v1/status | grep -o '"why_not_ready":"[^"]*' | cut -d '"' -f 4)"
      [ "$STAGE" = founding ] || return 1
    fi
  done
  [ "$count" -ge "$NODES" ] || { echo "$count of $NODES nodes are ready"; return 1; }
  for pod in $ready; do
    alive=$(get "$pod" api/v1/members | ids '"state":"alive".*"in_roster":true')
    for id in $members; do
      case $alive in
        *"$id"*) ;;
        *) echo "$pod does not list $id as a live member"; return 1 ;;
      esac
    done
  done
  echo "one cluster of $count:$members"
}

if [ "$STAGE" = running ] && [ -n "$FOUNDERS" ]; then
  echo "the install has not finished, so $FOUNDERS could still create a new cluster; run helm upgrade"
  exit 1
fi
end=$(($(date +%s) + TIMEOUT))
until check; do
  [ "$(date +%s)" -lt "$end" ] || exit 1
  sleep 2
done
