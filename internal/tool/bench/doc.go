// Package bench implements the benchmarks of `geomq bench` and the region failure scenario.
//
// Concurrent runs distort each other's results. Any error ends a run. A run removes its processes and files before it
// returns, but not if the caller is killed.
//
// # Replication
//
// Mirror measures how fast an empty replica catches up with a full origin: a geomq region over its link, and a
// JetStream mirror over a leaf node connection with s2. Publish measures publishing to each origin while its replica
// copies. All servers run in this process, with the same disk, store settings and proxies.
//
// Both sides hold the same events and alternate within one run, because results of different runs on a shared machine
// are not comparable. The side that goes first also alternates. Only the replica is emptied between rounds. Each side
// has one warm-up round, which is reported but not counted.
//
// A round starts after a garbage collection and ends when the replica's broker shows the origin's last offset, at which
// point every entry must be present. A link's time includes connecting and the handshake, while the mirror's leaf node
// connection is established beforehand.
//
// For a quick test, run Mirror with a few thousand events and one round.
//
// Compare runs the brokers of both sides as separate processes, so that it can also measure clusters, idle cost and
// memory. Its plain servers are this binary without any of geomq's settings.
//
// # Scaling
//
// Grow measures how a deployment scales with logs, regions and consumer groups: startup time, restart time
// after a kill, status and metrics latency, and idle resource use.
//
// It runs the regions of each GrowSize as `geomq server` processes on loopback with default settings. A deployment has
// started when every node is ready, every log is replicated to every other region, and `geomq status` would exit with
// 0. Nothing is published, so the results show only per-log overhead.
//
// For a quick test, use two regions and a few logs.
//
// # High availability
//
// HA measures the cost of each high-availability mode, and how long producers wait when a master fails.
//
// It starts a region for each mode and flush setting: `geomq server` processes, a `geomq gateway` and a plain
// nats.go client, all with default settings. It measures maximum throughput, then publishes at a steady rate and fails
// the log's master several times with SIGKILL or SIGSTOP. Each master is revived before the next failure. The modes are
// defined in setups.
//
// A first ack counts only if its message was published after the failure. At the end, every acknowledged message must
// be at its offset. Any that is not counts as lost and is looked up in the nodes' ledgers. In the published run, the
// slave of mode async with flush async was missing 20 of 152,682 messages.
//
// For a quick test, use one kill and a low rate.
//
// # Region failure
//
// Loss runs a region failure scenario: three regions as processes, a SIGKILL of one, and its recovery.
//
// Each region has one node with default settings, a standalone gateway, and a plain nats.go application that publishes
// at a steady rate and consumes in a group. Loss measures the time until the failed region's application publishes
// again, until another region consumes its backlog, and until failback. It also counts lost and duplicate messages. A
// message is lost if it was acknowledged but never delivered, even after the region returned with its disk.
//
// # Method of the published figures
//
// docs/performance.md has the results and their commands. Clients, servers, proxies and idle systems share the cores,
// so a client's CPU time lowers both rates and moves their ratio towards 1. Byte counts exclude TCP and IP headers, and
// backlogs are read from the page cache. The page divides the medians of the two sides. `geomq bench` prints the median
// of the ratios of its pairs of rounds instead, which can differ slightly.
//
//   - Catching up with one broker runs in one process, without TLS. In the other comparisons each broker is a process,
//     and all connections use TLS. With three brokers, both the plain stream and its mirror have three replicas.
//   - With three brokers, `geomq bench mirror` gives publishing, catching up, peak memory, and the idle CPU time and
//     writes. `geomq bench publish` gives the rate until replicated, the latency and the idle memory.
//   - Idle costs are measured for 4 s, beginning 2 s after the deployment is healthy. Memory is the resident set,
//     including the program's code.
//   - Before each measurement of separate processes, the benchmark touches and frees some memory. A virtual machine may
//     return free pages to its host, and the side that takes longer to start would otherwise pay more for the same
//     writes.
//   - Scaling with logs is the result of three runs. Scaling with regions and groups is that of one run, as are the
//     figures for large logs, which use two regions of one broker.
//   - Compression at rest is the result of nine pairs of runs with 400,000 events. The producer and both regions share
//     the cores, and single pairs ranged from 69 to 109 % of the uncompressed rate. The goal is 90 %.
//
// # Confirmed logs
//
// BenchmarkConfirmedLog runs each of three sites as one process with TLS. Each round starts every system again,
// measures the latency of 3,000 messages, and then publishes 150,000. The flags -confirm.samples and -confirm.events
// change these numbers, and -confirm.brokers 3 gives geomq three brokers at the producer's site.
//
// The simulated network has no bandwidth limit. Its timers add to the 80 ms, so each round also measures the round trip
// of an echo. The stretched stream's leader is at the producer's site, and its routes are not compressed. No system
// syncs messages to disk before it acknowledges them.
//
// At this round trip, 8,000 messages in flight allow at most 100,000 per second. That does not limit the log without
// the option, which can also outrun its links. The producer and the sites saturate two cores. CPU time is the total of
// all brokers, until the messages are replicated and sealed. A run fails unless every site has every message.
//
// # Effect of the link settings
//
// `geomq bench tuning --input events.json.gz --delay 80ms --mbit 100` measures catching up on one path, with one setting
// changed at a time. The constants of package plan come from these results, in events per second:
//
//	path                defaults  s2       none     credit 4MiB  credit 64MiB  frame 64KiB
//	1 ms, 100 Mbit/s    155,200   89,200   21,900   161,700      157,800       140,300
//	80 ms, 100 Mbit/s   127,900   81,200   21,400   78,500       116,400       118,900
//	200 ms, 100 Mbit/s  93,900    68,800   20,200   33,400       95,200        95,100
//	1 ms, no limit      221,100   323,100  221,500  243,100      259,800       235,300
//	80 ms, no limit     184,500   221,200  169,500  79,000       203,700       180,300
//	200 ms, no limit    113,100   129,200  124,800  34,400       125,200       115,600
//
// They are medians of two rounds with 150,000 real events on two cores, but most of the last row is from one round. Links
// used the strong zstd level, without the extraction of JSON field names. An event took 64 bytes on the wire, or 113 with
// s2. At 200 ms without a limit, a new link loses one round trip while it estimates the bandwidth. With a credit of 64MiB,
// the whole backlog fit in one window.
//
// # What limits scaling
//
// Beyond 400 logs, the heartbeats of running links compete for CPU time with links that are starting, and JetStream
// compares each new stream with all others. In a cluster, each log and each replica has up to two Raft groups. Groups
// scale linearly: with 16 concurrent requests, creating 100 takes 0.2 s and creating 1,000 takes 3.1 s. Each has a
// consumer on two logs in both regions.
//
// Each replica costs its origin a link that reads, verifies and compresses independently. Links cannot share frames,
// because a frame starts at its replica's position and is compressed against that link's history.
//
// # Optimizations that were tried with three brokers
//
// Catching up takes 41 µs of CPU time per message in a profile. nats-server needs 13 µs to apply a message to three
// stores, and 10 µs for Raft and routes. geomq's reading and compressing take 4.5 µs, unpacking and proposing 2.2 µs,
// and the summaries and checkpoints of block files 1.2 µs. Garbage collection takes 3.3 µs. Publishing follows the
// server's own path, plus 1.5 µs for those summaries, 0.8 µs for sealing, and the subject mappings.
//
// Each change below was a prototype that alternated with the unchanged code. The figures are its ratios to that code,
// from medians of three rounds. Identical binaries differed by up to 13 %, so smaller gains are not proven. All but the
// last ran together with some of the changes to idle brokers.
//
//	                                           publishing  until       catching  peak    idle
//	                                                       replicated  up        memory  memory
//	no strong compression, six mappings fewer  1.02        0.97        1.05      0.98    1.00
//	no summaries or checkpoints                1.18        1.13        1.05      0.96    1.00
//	four times the proposals in flight         1.04        1.02        1.11      1.02    1.00
//	link.credit: 4MiB                          1.19        1.02        1.06      0.99    1.02
//	GOGC=400                                   1.13        1.10        0.97      1.47    1.00
//	GOGC=50                                    0.97        0.91        0.93      0.80    0.94
//
// Summaries and checkpoints stay because they bound the time of a purge and of a start after a crash. Replicas without
// Raft, where each broker applies the same frames, were not tried. JetStream replicates a consumer only with its
// stream, so the consumers of such a replica would not survive the loss of a broker.
//
// An idle broker wakes up about 230 times per second, and a plain server about 30 times. Of those wakeups, 50 are
// messages from the other brokers, 40 are messages between the node and its own server, and the rest are timers.
// Brokers report to each other every 150 ms, so a failed broker is detected within a second, where plain NATS takes 4
// to 9 s. Each also sends a health report to every other region twice a second, and all brokers there reply. These
// changes were measured side by side in one run of 70 s, without its first 30 s:
//
//   - Sending an unchanged report every 300 ms gives 0.90 of the CPU time and 0.89 of the writes. But a follower would
//     rely on a report for 150 ms longer, which the reserved offsets in internal/service/checkpoint do not allow for.
//   - Pipes instead of TCP between a node and its server give 0.97 and 0.90. But a pipe has no buffer, so a server that
//     waits for its disk could block the node's writes.
//   - Health reports once a second give 0.92 and 0.85, but leave half the margin before a region is suspected.
//   - These three together give 0.89 and 0.70.
//   - A heartbeat every 3 s in idle Raft groups costs more: 1.24 and 1.57.
package bench
