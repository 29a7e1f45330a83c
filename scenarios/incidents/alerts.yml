# Prometheus alert rules that detect every incident in this directory, and stay silent in the healthy rolling restart:
#
#   kafkasim suite scenarios/incidents --alerts scenarios/incidents/alerts.yml
#
# The names are those of Strimzi's configuration of the JMX exporter, and of kafka_exporter. The two thresholds in records suit
# the 4 records/s of these scenarios: raise them to about 30 s of your own traffic.
groups:
  - name: kafka
    rules:
      # A dead node reports nothing, and without a quorum no other node reports its absence.
      - alert: KafkaNodeDown
        expr: up{job="kafka"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has answered no scrape for a minute."

      # `sum(...) != 1` would be silent when all controllers are down, because a sum of no series is empty.
      - alert: KafkaNoActiveController
        expr: absent(kafka_controller_kafkacontroller_activecontrollercount == 1)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No controller is active. Leaders cannot be elected, and the counts of offline and under-replicated partitions are stale.

      # Every controller reports the same count, so a sum would multiply it.
      - alert: KafkaPartitionsOffline
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader."

      - alert: KafkaPartitionsUnderMinIsr
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions refuse writes with acks=all."

      # `for` must exceed the time that one broker takes to restart and catch up.
      - alert: KafkaPartitionsUnderReplicated
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions have a replica that is not in sync."

      # One election is enough, so this rule has no `for`.
      - alert: KafkaUncleanElection
        expr: max(increase(kafka_controller_controllerstats_uncleanleaderelections_total[2m])) > 0
        labels: { severity: critical }
        annotations:
          summary: A replica from outside the ISR became a leader. Acknowledged records may be lost.

      # The only sign that writes have stopped while there is no quorum. FailedProduceRequestsPerSec does not count timeouts.
      # The series appears with the first timeout, which `increase` does not see.
      - record: instance:kafka_produce_timeouts:total
        expr: sum by (instance) (kafka_network_requestmetrics_errors_total{request="Produce", error="REQUEST_TIMED_OUT"})
      - alert: KafkaWritesTimeOut
        expr: |
          increase(instance:kafka_produce_timeouts:total[1m]) > 0
            or (instance:kafka_produce_timeouts:total unless instance:kafka_produce_timeouts:total offset 1m)
        labels: { severity: critical }
        annotations:
          summary: "Writes with acks=all time out on {{ $labels.instance }}, because a replica in the ISR does not fetch."

      - alert: KafkaConsumerGroupLag
        expr: sum by (consumergroup, topic) (kafka_consumergroup_lag) > 120
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value }} records behind in {{ $labels.topic }}."

      # Followers report the same lag as their leader.
      - alert: KafkaTransactionOpen
        expr: sum by (topic) (max by (topic, partition) (kafka_cluster_partition_laststableoffsetlag)) > 120
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: "An open transaction hides {{ $value }} records of {{ $labels.topic }} from consumers with read_committed."
