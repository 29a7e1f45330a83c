# Third-party clients against `kafkasim serve`: first without faults, then with those of storm.toml.
# Arguments: the clients to run (default: all).
all=(confluent-kafka kafka-python aiokafka kcat kafkajs platformatic)
source $interop/clients/runner.sh

echo "-- without faults"
# The clients abort transactions, and send records that are too large.
run_clients fault-free --set broker.config.group.consumer.heartbeat.interval.ms=200 --set broker.config.num.partitions=2 \
  --set 'expect.accept=["aborted", "failed"]' || failed=1
echo "-- with faults"
run_clients storm "$interop/clients/storm.toml" --set "params.clients=hw(storm/0) >= ${#clients[@]}" || failed=1
return $failed
