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
package bench
