# Expected: 2 combined nodes (a quorum that survives no failure), one replica of __consumer_offsets, 3 partitions by default. The password is not written anywhere.
x-common: &common
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@first:9093,2@second:9093
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  KAFKA_NUM_PARTITIONS: ${PARTITIONS:-3}
  KAFKA_SSL_KEYSTORE_PASSWORD: not-a-real-password
services:
  first:
    image: apache/kafka:4.4.0
    environment:
      <<: *common
      KAFKA_NODE_ID: 1
  second:
    image: apache/kafka:4.4.0
    environment:
      <<: *common
      KAFKA_NODE_ID: 2
  web:
    image: example.org/shop:1
