// An application on KafkaJS. README.md describes its arguments and output.
import { setTimeout as sleep } from "node:timers/promises";
import kafkajs from "kafkajs";

const [role, settings] = [process.argv[3], JSON.parse(process.argv[4])];
const kafka = new kafkajs.Kafka({ brokers: settings.bootstrap, clientId: settings.client_id, logLevel: kafkajs.logLevel.NOTHING });

async function produce() {
  const producer = kafka.producer({ idempotent: settings.config["enable.idempotence"] === true });
  await producer.connect();
  console.log("ready");
  const results = [];
  for (let n = 0; n < settings.records; n++) {
    console.log(`sent ${n}`);
    const result = producer.send({ topic: "t", messages: [{ value: `${n}` }] });
    results.push(result.then(() => console.log(`acked ${n}`), (error) => console.log(`failed ${n} ${JSON.stringify(error.message)}`)));
    await sleep(settings.interval_ms);
  }
  await Promise.all(results);
  process.exit(0);
}

async function consume() {
  const consumer = kafka.consumer({ groupId: "g" });
  process.on("SIGTERM", () => consumer.disconnect().finally(() => process.exit(0)));
  await consumer.connect();
  await consumer.subscribe({ topic: "t", fromBeginning: true });
  console.log("ready");
  let slowMs = settings.slow_ms;
  await consumer.run({
    async eachMessage({ message }) {
      let ms = settings.processing_ms;
      if (slowMs > 0 && `${message.value}` === settings.slow_value) {
        [ms, slowMs] = [slowMs, 0];
      }
      await sleep(ms);
      console.log(`processed ${message.offset} "${message.value}"`);
    },
  });
}

await { produce, consume }[role]();
