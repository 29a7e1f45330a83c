// A consumer of orders. With the argument `commit-first` it has a bug.
import http from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import kafkajs from "kafkajs";

const { KAFKA_BOOTSTRAP_SERVERS, KAFKASIM_INSTANCE, KAFKASIM_URL } = process.env;
const kafka = new kafkajs.Kafka({ brokers: KAFKA_BOOTSTRAP_SERVERS.split(","), clientId: KAFKASIM_INSTANCE, retry: { retries: 10 } });
const consumer = kafka.consumer({ groupId: "billing" });
const commitsFirst = process.argv.includes("commit-first");

function reportProcessed(record) {
  return new Promise((resolve, reject) => {
    const request = http.request(`${KAFKASIM_URL}/processed`, { method: "POST" }, (response) => response.resume().on("end", resolve));
    request.on("error", reject).end(JSON.stringify({ group: "billing", records: [record] }));
  });
}

process.on("SIGTERM", () => consumer.disconnect().finally(() => process.exit(0)));
await consumer.connect();
await consumer.subscribe({ topic: "orders", fromBeginning: true });
await consumer.run({
  eachMessage: async ({ topic, partition, message }) => {
    const offset = Number(message.offset);
    if (commitsFirst) await consumer.commitOffsets([{ topic, partition, offset: `${offset + 1}` }]);
    await sleep(300); // Stands for the work.
    await reportProcessed({ topic, partition, offset });
  },
});
