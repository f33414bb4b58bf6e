# Waits until the name $PEERS has at least $NODES pods, and each is a satellite that is in sync with its upstream.
# The script gives up after $TIMEOUT seconds.
trap 'exit 1' TERM

check() {
  count=0
  for pod in $(nslookup -type=a "$PEERS." | awk '/^Name:/ { getline; print $2 }' | sort); do
    why=$(timeout 3 wget -q -Y off -O - "http://$pod:7380/api/v1/status" 2> /dev/null | grep -o '"why_not_in_sync":"[^"]*"')
    [ "$why" = '"why_not_in_sync":""' ] || { echo "$pod is not in sync: $(echo "$why" | cut -d '"' -f 4)"; return 1; }
    count=$((count + 1))
  done
  echo "satellites in sync: $count of $NODES"
  [ "$count" -ge "$NODES" ]
}

end=$(($(date +%s) + TIMEOUT))
until check; do
  [ "$(date +%s)" -lt "$end" ] || exit 1
  sleep 2
done
