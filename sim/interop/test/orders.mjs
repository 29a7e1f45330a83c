// An idempotent producer that does not wait for one send before the next. It prints the result of each.
import { setTimeout as sleep } from "node:timers/promises";
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(","), clientId: "orders", logLevel: kafkajs.logLevel.NOTHING });
const producer = kafka.producer({ idempotent: true });
await producer.connect();
const sends = [];
for (let order = 0; order < 300; order++) {
  const send = producer.send({ topic: "orders", messages: [{ value: `order ${order}` }] });
  sends.push(send.then(() => console.log(order, "acknowledged"), (error) => console.log(order, "failed:", error.message)));
  await sleep(100);
}
await Promise.all(sends);
await producer.disconnect();
