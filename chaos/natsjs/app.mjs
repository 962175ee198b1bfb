// An ordinary application of one region, written with nats.js and, but for one, its default
// settings. It publishes RATE messages a second in bursts, from many lanes: in each lane one
// after the other, every message under an id of its own and again until it is acknowledged.
// And it works for a consumer group. It knows one address, and nothing of regions.
//
//   node app.mjs ADDRESS[,ADDRESS...] NAME RATE GROUP STREAM...
//
// NATS_SETTINGS in its environment are settings in place of its own, written as in a program.
// It tells what it does as lines of JSON. A line on its standard input ends publishing;
// the end of its standard input ends all.
import { connect } from "nats";

const [address, name, rate, group, ...streams] = process.argv.slice(2);
const pause = (ms) => new Promise((done) => setTimeout(done, ms));

// nats.js takes a stack trace with every request, which costs more than the request.
Error.stackTraceLimit = 0;

const burst = 100; // milliseconds from one to the next
const perBurst = (rate * burst) / 1000;

let publishing = true;
process.stdin.on("data", () => (publishing = false));
process.stdin.on("end", () => process.exit(0));

let lines = "";
const tell = (what) => (lines += JSON.stringify(what) + "\n");
setInterval(() => {
  if (lines) process.stdout.write(lines);
  lines = "";
}, burst / 2);

async function publish(js, lane) {
  const id = `${name}-${lane.name}-${++lane.published}`;
  for (lane.waits = true; lane.waits; ) {
    try {
      const ack = await js.publish(`orders.created.${name}`, `order ${id}`, { msgID: id, timeout: 1000 });
      tell({ did: "publish", id, stream: ack.stream, offset: ack.seq });
      lane.waits = false;
    } catch {
      await pause(50);
    }
  }
}

// publishAll has twice the lanes that a burst needs: some may wait for their region.
async function publishAll(js) {
  const lanes = Array.from({ length: 2 * perBurst }, (_, name) => ({ name, published: 0, waits: false }));
  let due = performance.now();
  for (let owed = 0; publishing; ) {
    owed = Math.min(owed + perBurst, lanes.length);
    const free = lanes.filter((lane) => !lane.waits).slice(0, owed);
    free.forEach((lane) => publish(js, lane));
    owed -= free.length;
    due = Math.max(due + burst, performance.now());
    await pause(due - performance.now());
  }
  while (lanes.some((lane) => lane.waits)) await pause(burst);
  tell({ did: "finish" });
}

async function work(js, stream) {
  for (;;) {
    try {
      const consumer = await js.consumers.get(stream, group);
      for await (const m of await consumer.consume({ max_messages: 500 })) {
        const id = m.headers?.get("Nats-Msg-Id") || m.headers?.get("Gq-Nats-Msg-Id");
        m.ack();
        tell({ did: "work", id, stream, offset: m.seq, subject: m.subject, body: m.string(), at: Date.now() });
      }
    } catch {
      await pause(200);
    }
  }
}

// Where a connection ends between greeting and first answer, nats.js notices only when its
// time to connect is over: 20 s by default.
const settings = (0, eval)(`({${process.env.NATS_SETTINGS || "timeout: 2000"}})`);
const js = (await connect({ ...settings, servers: address.split(","), name })).jetstream();
streams.forEach((stream) => work(js, stream));
await publishAll(js);
