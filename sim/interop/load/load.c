/* How fast a cluster takes and gives records, as librdkafka sees it.
 *
 *   load produce SERVERS TOPIC COUNT SIZE    COUNT records of SIZE bytes into partition 0 under acks=all
 *   load consume SERVERS TOPIC COUNT         the first COUNT records of partition 0
 *
 * Prints records per second. Producing: from the first call until the last record is acknowledged. Consuming: from the first
 * fetch until the last record is in our hands. Any record that fails ends it with 1. BATCH in the environment is batch.size. */

#include <librdkafka/rdkafka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { AT_ONCE = 10000, TIMEOUT_MS = 30000 };

static long acknowledged;

static void fail(const char *what, const char *why) {
    fprintf(stderr, "load: failed to %s: %s\n", what, why);
    exit(1);
}

static double now(void) {
    struct timespec at;
    clock_gettime(CLOCK_MONOTONIC, &at);
    return at.tv_sec + at.tv_nsec / 1e9;
}

static void delivered(rd_kafka_t *client, const rd_kafka_message_t *message, void *opaque) {
    (void)client, (void)opaque;
    if (message->err)
        fail("produce", rd_kafka_err2str(message->err));
    acknowledged++;
}

static void set(rd_kafka_conf_t *conf, const char *name, const char *value) {
    char why[256];
    if (rd_kafka_conf_set(conf, name, value, why, sizeof why) != RD_KAFKA_CONF_OK)
        fail("configure", why);
}

static rd_kafka_t *client(rd_kafka_type_t type, const char *servers) {
    char why[256];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", servers);
    if (type == RD_KAFKA_PRODUCER) {
        set(conf, "acks", "all");
        set(conf, "linger.ms", "5");
        if (getenv("BATCH"))
            set(conf, "batch.size", getenv("BATCH"));
        set(conf, "queue.buffering.max.messages", "1000000");
        rd_kafka_conf_set_dr_msg_cb(conf, delivered);
    } else {
        set(conf, "queued.min.messages", "1000000");
        set(conf, "fetch.message.max.bytes", "10000000");
    }
    rd_kafka_t *made = rd_kafka_new(type, conf, why, sizeof why);
    if (!made)
        fail("start", why);
    return made;
}

/* The first request for a topic auto-creates it; that is not what is measured. */
static rd_kafka_topic_t *topic(rd_kafka_t *client, const char *name) {
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, name, NULL);
    const struct rd_kafka_metadata *known;
    for (double until = now() + TIMEOUT_MS / 1e3; now() < until;) {
        rd_kafka_resp_err_t error = rd_kafka_metadata(client, 0, topic, &known, TIMEOUT_MS);
        if (error)
            fail("find the topic", rd_kafka_err2str(error));
        int is_led = known->topics[0].partition_cnt > 0 && known->topics[0].partitions[0].leader >= 0;
        rd_kafka_metadata_destroy(known);
        if (is_led)
            return topic;
    }
    fail("find the topic", "it has no leader");
    return NULL;
}

static void produce(rd_kafka_t *producer, rd_kafka_topic_t *topic, long count, size_t size) {
    char *value = malloc(size);
    memset(value, 'x', size);
    for (long sent = 0; sent < count;) {
        if (!rd_kafka_produce(topic, 0, RD_KAFKA_MSG_F_COPY, value, size, NULL, 0, NULL))
            sent++;
        else if (rd_kafka_last_error() == RD_KAFKA_RESP_ERR__QUEUE_FULL)
            rd_kafka_poll(producer, 100);
        else
            fail("produce", rd_kafka_err2str(rd_kafka_last_error()));
        if (sent % AT_ONCE == 0)
            rd_kafka_poll(producer, 0);
    }
    while (acknowledged < count)
        rd_kafka_poll(producer, 100);
    free(value);
}

static void consume(rd_kafka_t *consumer, rd_kafka_topic_t *topic, long count) {
    static rd_kafka_message_t *messages[AT_ONCE];
    rd_kafka_queue_t *queue = rd_kafka_queue_new(consumer);
    if (rd_kafka_consume_start_queue(topic, 0, RD_KAFKA_OFFSET_BEGINNING, queue))
        fail("consume", rd_kafka_err2str(rd_kafka_last_error()));
    for (long taken = 0; taken < count;) {
        ssize_t got = rd_kafka_consume_batch_queue(queue, TIMEOUT_MS, messages, AT_ONCE);
        if (got <= 0)
            fail("consume", "nothing comes");
        for (ssize_t i = 0; i < got; i++) {
            if (messages[i]->err)
                fail("consume", rd_kafka_message_errstr(messages[i]));
            rd_kafka_message_destroy(messages[i]);
        }
        taken += got;
    }
}

int main(int argc, char **argv) {
    int produces = argc == 6 && !strcmp(argv[1], "produce");
    if (!produces && !(argc == 5 && !strcmp(argv[1], "consume")))
        fail("start", "usage: load produce SERVERS TOPIC COUNT SIZE | load consume SERVERS TOPIC COUNT");
    rd_kafka_t *ours = client(produces ? RD_KAFKA_PRODUCER : RD_KAFKA_CONSUMER, argv[2]);
    rd_kafka_topic_t *whole = topic(ours, argv[3]);
    long count = atol(argv[4]);
    double started = now();
    if (produces)
        produce(ours, whole, count, atol(argv[5]));
    else
        consume(ours, whole, count);
    printf("%.0f\n", count / (now() - started));
    return 0;
}
