# Expected: a producer with acks=1 and linger.ms=50; a group `invoicing` of 4 members with auto.offset.reset=earliest and max.poll.records=200
# that commits after processing (Spring's default).
spring:
  kafka:
    producer:
      acks: 1
      properties:
        linger.ms: 50
    consumer:
      group-id: invoicing
      auto-offset-reset: earliest
      max-poll-records: 200
    listener:
      concurrency: 4
    template:
      default-topic: invoices
