// Package bench implements the benchmarks of `geomq bench` and the region failure scenario.
//
// Concurrent runs distort each other's results. Any error ends a run. A run removes its processes and files before it
// returns, but not if the caller is killed.
//
// # Replication
//
// Compare measures geomq and plain NATS servers, which are this binary without any of geomq's settings. CatchUpScenario
// measures how fast an empty replica catches up with a full origin: a geomq region over its link, and a JetStream mirror
// over a leaf node connection with s2. ClientScenario measures concurrent producers and a consumer group. Tuning
// measures catching up with different settings of the link.
//
// Each round starts two new regions with one process per broker, and TLS on all connections. CPU time and memory are
// measured only on Linux.
//
// All sides hold the same events and alternate within one run, because results of different runs on a shared machine
// are not comparable. The side that goes first also alternates. Catching up lasts from when the replica was last seen
// empty until its broker shows the origin's last offset, at which point every entry must be present.
//
// For a quick test, use a few thousand events and one round.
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
// be at its offset. Any that is not counts as lost and is looked up in the nodes' ledgers.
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
// backlogs are read from the page cache. `geomq bench` prints the median of the ratios of its pairs of rounds, which
// can differ from the ratio of the two medians.
//
//   - With three brokers, both the plain stream and its mirror have three replicas.
//   - `geomq bench mirror` gives publishing, catching up, publishing until replicated, peak memory, and the idle costs.
//   - Idle costs are measured for 4 s, beginning 2 s after the deployment is healthy. Memory is the resident set,
//     including the program's code.
//   - Before each measurement of separate processes, the benchmark touches and frees some memory. A virtual machine may
//     return free pages to its host, and the side that takes longer to start would otherwise pay more for the same
//     writes.
//   - The figures for scaling and for large logs are those of one run. Large logs use two regions of one broker.
//   - Compression at rest is measured with 400,000 events.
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
// changed at a time. The constants of package plan come from its results, which the manual lists.
//
// # What limits scaling
//
// Beyond 400 logs, the heartbeats of running links compete for CPU time with links that are starting.
//
// Each replica costs its origin a link that reads, verifies and compresses independently. Links cannot share frames,
// because a frame starts at its replica's position and is compressed against that link's history.
//
// # Costs that are kept in a cluster
//
// These costs have cheaper alternatives that were rejected:
//
//   - Brokers report to each other every 150 ms, so a failed broker is detected within a second. With fewer reports, a
//     follower would rely on each for longer than the reserved offsets in internal/node/service/checkpoint allow.
//   - A node talks to its server over TCP. A pipe has no buffer, so a server that waits for its disk could block the
//     node's writes.
//   - Regions exchange health reports twice a second. Half as many would leave half the margin before a region is
//     suspected.
//   - A higher GOGC trades much memory for little throughput.
package bench
