// Exercises an application's own streams, buckets, object stores, consumers and services with
// nats.js, as on any NATS server.
//
//   node own.mjs ADDRESS REGION
//
// It exits with 0 if everything behaves as nats.js documents, and prints the failure otherwise.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { AckPolicy, connect, consumerOpts, nanos } from "nats";

const [address, region] = process.argv.slice(2);
const text = (data) => new TextDecoder().decode(data);
const bytes = (data) => new TextEncoder().encode(data);
const blob = (data) => new Blob([data]).stream();

async function streams(js, jsm) {
  const made = await jsm.streams.add({ name: "JOBS", subjects: ["jobs.>"], max_age: nanos(3600_000) });
  assert.deepEqual(made.config.subjects, ["jobs.>"]);
  for (let i = 1; i <= 20; i++) assert.equal((await js.publish(`jobs.${i % 2}`, `job ${i}`, { msgID: `${i}` })).seq, i);
  assert.equal((await js.publish("jobs.0", "job 20", { msgID: "20" })).duplicate, true);
  assert.equal((await jsm.streams.update("JOBS", { max_msgs: 100 })).config.max_msgs, 100);
  assert.equal((await jsm.streams.getMessage("JOBS", { seq: 7 })).string(), "job 7");
  assert.equal(await jsm.streams.deleteMessage("JOBS", 7), true);
  assert.equal((await jsm.streams.purge("JOBS", { filter: "jobs.0", keep: 5 })).purged, 5);
  assert.equal((await jsm.streams.info("JOBS")).state.messages, 14);
  assert.ok((await jsm.streams.names("jobs.1").next()).includes("JOBS"));
}

async function consumers(js, jsm) {
  await jsm.consumers.add("JOBS", { durable_name: "workers", ack_policy: AckPolicy.Explicit, filter_subject: "jobs.1" });
  const pulled = [];
  for await (const m of await (await js.consumers.get("JOBS", "workers")).fetch({ max_messages: 9, expires: 5000 })) {
    pulled.push(m.string());
    assert.equal(await m.ackAck(), true);
  }
  assert.deepEqual(pulled, [1, 3, 5, 9, 11, 13, 15, 17, 19].map((i) => `job ${i}`));
  assert.equal((await jsm.consumers.info("JOBS", "workers")).num_pending, 0);
  assert.equal((await jsm.consumers.pause("JOBS", "workers", new Date(Date.now() + 60_000))).paused, true);
  assert.equal(await jsm.consumers.delete("JOBS", "workers"), true);

  let ordered = 0;
  for await (const m of await (await js.consumers.get("JOBS")).consume()) if (++ordered && m.info.pending === 0) break;
  assert.equal(ordered, 14);

  const push = consumerOpts().deliverAll().ackExplicit().deliverTo("jobs-come-here").durable("pushed");
  let pushed = 0;
  for await (const m of await js.subscribe("jobs.*", push)) {
    m.ack();
    if (++pushed && m.info.pending === 0) break;
  }
  assert.equal(pushed, 14);
}

async function buckets(js) {
  const kv = await js.views.kv("conf", { history: 5 });
  const watched = [];
  const watch = await kv.watch();
  const watching = (async () => {
    for await (const e of watch) if (watched.push(`${e.operation} ${e.key}`) === 4) break;
  })();
  assert.equal(await kv.create("color", "red"), 1);
  await assert.rejects(kv.create("color", "blue"));
  assert.equal(await kv.update("color", "blue", 1), 2);
  await assert.rejects(kv.update("color", "green", 1));
  assert.equal((await kv.get("color")).string(), "blue");
  await kv.delete("color");
  while (watched.length < 3) await setTimeout(10); // a purge would remove updates that the watcher has not received
  await kv.purge("color");
  await watching;
  assert.deepEqual(watched, ["PUT color", "PUT color", "DEL color", "PURGE color"]);
  assert.equal(await kv.destroy(), true);
}

async function objects(js) {
  const store = await js.views.os("files");
  const big = "geomq ".repeat(100_000);
  await store.put({ name: "big", options: { max_chunk_size: 64 * 1024 } }, blob(big));
  assert.equal(text(await store.getBlob("big")), big);
  assert.equal((await store.list()).length, 1);
  assert.equal((await store.delete("big")).success, true);
  assert.equal(await store.destroy(), true);
}

async function services(nc) {
  const service = await nc.services.add({ name: "sum", version: "1.0.0", queue: "sums" });
  service.addGroup("math").addEndpoint("add", (err, m) => {
    m.respond(bytes(`${m.string().split("+").reduce((a, b) => a + Number(b), 0)}`));
  });
  assert.equal((await nc.request("math.add", "1+2+3")).string(), "6");
  const found = [];
  for await (const s of await nc.services.client().info("sum")) found.push(s.endpoints[0].subject);
  assert.deepEqual(found, ["math.add"]);
  await service.stop();
}

// Requests that modify geomq's logs are rejected immediately, with the command to use instead.
async function logs(js, jsm) {
  assert.equal((await js.publish("orders.created", "an order")).stream, `ORDERS@${region}`);
  await assert.rejects(jsm.streams.purge(`ORDERS@${region}`), /geomq log purge ORDERS/i);
  await assert.rejects(jsm.streams.add({ name: "MINE", subjects: ["orders.created"] }), /overlap/);
}

const nc = await connect({ servers: address.split(","), timeout: 2000 });
const js = nc.jetstream();
const jsm = await nc.jetstreamManager();
for (const step of [() => streams(js, jsm), () => consumers(js, jsm), () => buckets(js), () => objects(js), () => services(nc), () => logs(js, jsm)]) await step();
assert.equal(await jsm.streams.delete("JOBS"), true);
await nc.close();
