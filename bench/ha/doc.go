// Package ha measures the cost of each high-availability mode, and how long producers wait when a master fails.
//
// Measure starts a region for each mode and flush setting: `geomq server` processes, a `geomq gateway` and a plain
// nats.go client, all with default settings. It measures maximum throughput, then publishes at a steady rate and fails
// the log's master several times with SIGKILL or SIGSTOP. Each master is revived before the next failure. The modes are
// defined in setups.
//
// A first ack counts only if its message was published after the failure. At the end, every acknowledged message must
// be at its offset. Any that is not counts as lost and is looked up in the nodes' ledgers.
//
// Concurrent runs distort each other's results. Any error ends the run. Measure removes its processes and files before
// it returns, but not if the caller is killed. For a quick test, use one kill and a low rate.
package ha
