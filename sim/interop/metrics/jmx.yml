# The JMX exporter's rules for the MBeans that are simulated, with counters in the style `_total`.
lowercaseOutputName: true
includeObjectNames:
  - kafka.server:type=ReplicaManager,*
  - kafka.server:type=KafkaServer,name=BrokerState
  - kafka.server:type=BrokerTopicMetrics,name=FailedProduceRequestsPerSec
  - kafka.server:type=ReplicaFetcherManager,*
  - kafka.server:type=broker-metadata-metrics
  - kafka.network:type=RequestMetrics,name=ErrorsPerSec,request=Produce,*
  - kafka.cluster:*
  - kafka.controller:*
  - kafka.log:type=LogManager,*
rules:
  - pattern: kafka.server<type=broker-metadata-metrics><>last-applied-record-lag-ms
    name: kafka_server_brokermetadatametrics_last_applied_record_lag_ms
  - pattern: kafka.(\w+)<type=(\w+), name=(\w+)PerSec, (\w+)=(.+), (\w+)=(.+)><>Count
    name: kafka_$1_$2_$3_total
    type: COUNTER
    labels: { $4: $5, $6: $7 }
  - pattern: kafka.(\w+)<type=(\w+), name=(\w+)PerSec><>Count
    name: kafka_$1_$2_$3_total
    type: COUNTER
  - pattern: kafka.(\w+)<type=(\w+), name=(\w+), (\w+)=(.+), (\w+)=(.+)><>Value
    name: kafka_$1_$2_$3
    labels: { $4: $5, $6: $7 }
  - pattern: kafka.(\w+)<type=(\w+), name=(\w+), (\w+)=(.+)><>Value
    name: kafka_$1_$2_$3
    labels: { $4: $5 }
  - pattern: kafka.(\w+)<type=(\w+), name=(\w+)><>Value
    name: kafka_$1_$2_$3
