# Share consumers against `kafkasim serve`: first without faults, then with those of share-storm.toml.
# Arguments: the clients to run (default: all).
all=(java-share confluent-share)
source $interop/clients/runner.sh

echo "-- without faults"
run_clients fault-free --set broker.config.group.share.heartbeat.interval.ms=500 || failed=1
echo "-- with faults"
run_clients storm "$interop/clients/share-storm.toml" || failed=1
return $failed
