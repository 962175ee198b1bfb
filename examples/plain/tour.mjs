// Orders and their bills with nats.js as it is (npm install nats@2), through the loss of a region. Against geomq dev:
//
//   geomq group create BILLING --topic 'orders.created.*' --max-deliver 10 --yes
//   node tour.mjs 127.0.0.1:4222,127.0.0.1:4223 100
import { connect, ErrorCode } from "nats";
import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";

const [servers, count] = process.argv.slice(2);

// 1. Connect: to the regions in their order, leaving a silent one within 15 s, and never giving up.
const nc = await connect({
  servers: servers.split(","), noRandomize: true, maxReconnectAttempts: -1, pingInterval: 4000, maxPingOut: 2, timeout: 2000,
});
const js = nc.jetstream();

// 2. Produce: under one id, again and again, until a log has the message and another region has, too.
async function place(order) {
  for (;;) {
    try {
      const ack = await js.publish(`orders.created.${order.id}`, JSON.stringify(order), { msgID: order.id, timeout: 5000 });
      const answer = await nc.request(`geomq.confirm.${ack.stream}`, String(ack.seq), { timeout: 5000 });
      if (answer.json().confirmed) return console.log("placed", order.id, "in", ack.stream);
    } catch (error) {
      if (error.code === ErrorCode.MaxPayloadExceeded || nc.isClosed()) throw error;
    }
    await pause(200);
  }
}

// 3. Work for the group: on the log of every region. Where it isn't this region's turn, a fetch brings nothing.
async function work(stream) {
  for (;;) {
    try {
      const consumer = await js.consumers.get(stream, "BILLING");
      for await (const m of await consumer.fetch({ max_messages: 100, expires: 2000 })) await bill(m);
    } catch {
      await pause(200); // the connection is on its way to another region
    }
  }
}

// 4. Say what has become of an entry. It may come twice: give the bill its order's id as a key.
async function bill(m) {
  const order = m.json();
  if (order.cents <= 0) {
    const dead = { offset: m.seq, deliveries: m.info.deliveryCount, reason: "invalid order" };
    const refusal = await nc.request(`GEOMQ.API.GIVEUP.${m.info.stream}.BILLING`, JSON.stringify(dead), { timeout: 5000 });
    if (refusal.data.length > 0) return console.error(refusal.string()); // it comes again
    console.log("given up", order.id);
  } else if (Math.random() < 0.1) {
    return m.nak(100 * m.info.deliveryCount); // the bank is busy
  } else {
    console.log("billed", order.id);
  }
  m.ack();
}

for await (const stream of (await nc.jetstreamManager()).streams.names()) {
  if (/^ORDERS(-\d+)?@(?!all$)/.test(stream)) work(stream);
}
for (let n = 1; n <= count; n++) {
  await place({ id: randomUUID(), cents: n % 50 });
  await pause(20);
}
