# Expected: 4 brokers and 3 dedicated controllers; min.insync.replicas=2 is in effect (the operator writes spec.kafka.config for controllers too);
# topic `payments` with 12 partitions, 3 replicas, compaction.
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata: { name: control, labels: { strimzi.io/cluster: shop } }
spec:
  replicas: 3
  roles: [controller]
  storage: { type: persistent-claim, size: 20Gi }
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata: { name: data, labels: { strimzi.io/cluster: shop } }
spec:
  replicas: 4
  roles: [broker]
  storage: { type: ephemeral }   # a replaced pod comes back with an empty disk
---
apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata: { name: shop }
spec:
  kafka:
    listeners:
      - { name: plain, port: 9092, type: internal, tls: false }
    rack: { topologyKey: topology.kubernetes.io/zone }
    config:
      default.replication.factor: 3
      min.insync.replicas: 2
      offsets.topic.replication.factor: 3
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata: { name: payments, labels: { strimzi.io/cluster: shop } }
spec:
  partitions: 12
  replicas: 3
  config:
    cleanup.policy: compact
