// A plain nats.js application that is unaware of regions and changes only one default setting.
// It publishes RATE messages per second in bursts from many lanes. Each lane publishes sequentially
// and retries every message with the same ID until it is acknowledged. It also consumes for a group.
//
//   node app.mjs ADDRESS[,ADDRESS...] NAME RATE GROUP STREAM...
//
// NATS_SETTINGS replaces the connection options, in JavaScript syntax. Events are printed as JSON
// lines. A line on standard input stops publishing, and the end of standard input exits.
import { connect } from "nats";

const [address, name, rate, group, ...streams] = process.argv.slice(2);
const pause = (ms) => new Promise((done) => setTimeout(done, ms));

// nats.js takes a stack trace with every request, which costs more than the request.
Error.stackTraceLimit = 0;

const burst = 100; // milliseconds between bursts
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

// publishAll uses twice the lanes that a burst needs, because some may be blocked on retries.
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

// If a connection closes between INFO and the first reply, nats.js notices only at the connect
// timeout, which is 20 s by default.
const settings = (0, eval)(`({${process.env.NATS_SETTINGS || "timeout: 2000"}})`);
const js = (await connect({ ...settings, servers: address.split(","), name })).jetstream();
streams.forEach((stream) => work(js, stream));
await publishAll(js);
