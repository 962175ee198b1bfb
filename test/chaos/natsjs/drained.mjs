// The programs of nats.js in test/frameworks, whose doc.go describes the arguments and the output.
// @ts-check
import { AckPolicy, connect, Events, nanos } from "nats";

const [scenario, servers, certificates] = process.argv.slice(2);
const tls = { caFile: `${certificates}/ca.crt`, certFile: `${certificates}/client.crt`, keyFile: `${certificates}/client.key` };
const nc = await connect({ servers, tls });
const jsm = await nc.jetstreamManager();

/** @returns {Promise<void>} */
async function printReconnects() {
  for await (const { type } of nc.status()) {
    if (type === Events.Reconnect) console.log("reconnected");
  }
}

/**
 * Acknowledges every nth message after 3 s.
 * @param {AckPolicy} policy
 * @param {number} nth
 * @returns {Promise<void>}
 */
async function consumeSlowly(policy, nth) {
  await jsm.consumers.add("orders", { durable_name: scenario, ack_policy: policy, ack_wait: nanos(10_000) });
  const consumer = await nc.jetstream().consumers.get("orders", scenario);
  let count = 0;
  for await (const message of await consumer.consume()) {
    console.log("received", message.string());
    count++;
    if (count % nth === 0) setTimeout(() => message.ack(), 3000);
  }
}

printReconnects();
switch (scenario) {
  case "js-explicit":
    await consumeSlowly(AckPolicy.Explicit, 1);
    break;
  case "js-all":
    await consumeSlowly(AckPolicy.All, 5);
    break;
  case "js-local":
    await jsm.streams.add({ name: scenario });
    await consumeSlowly(AckPolicy.Explicit, 1);
    break;
  default:
    throw new Error(`unknown scenario ${scenario}`);
}
