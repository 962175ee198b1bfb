// Consumes the stream ORDERS with nats.js, and prints the body of each message on a line.
//
//   node consume.mjs ADDRESS DURABLE_NAME ACK_WAIT_MS    a durable pull consumer
//   node consume.mjs ADDRESS                             an ordered consumer
import { AckPolicy, connect, nanos } from "nats";

const [servers, durable, ackWait] = process.argv.slice(2);

// docs/failover.md recommends this timeout behind a gateway.
const nc = await connect({ servers, timeout: 2000 });
if (durable) {
  const jsm = await nc.jetstreamManager();
  await jsm.consumers.add("ORDERS", { durable_name: durable, ack_policy: AckPolicy.Explicit, ack_wait: nanos(Number(ackWait)) });
}
const consumer = await nc.jetstream().consumers.get("ORDERS", durable);
// An ordered consumer is recreated only after missed heartbeats, which takes up to 45 s by default.
const messages = await consumer.consume(durable ? {} : { idle_heartbeat: 5000 });
const log = async (events) => {
  for await (const { type, data } of await events) if (type !== "next") console.error(type, JSON.stringify(data));
};
log(nc.status());
log(messages.status());
for await (const m of messages) {
  console.log(m.string());
  if (durable) m.ack();
}
