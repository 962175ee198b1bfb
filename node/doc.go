// Package node runs one geomq node. It wires an embedded broker, gossip, replication links and the admin API into one
// process.
//
// The features are components in subdirectories, which docs/ARCHITECTURE.md lists. A component receives a logs.Log, a
// logs.Leadership, a logs.Gate and a few functions, but never the Node. This package contains only the wiring:
//
//   - node.go: startup and shutdown order
//   - engine.go: tasks that restart with the broker's storage engine
//   - worker.go: the work for one CommitLog, on the node that leads its stream
//   - plan.go: the set of logs to work on
//   - components.go: the dependencies of each component
//   - links.go: requests to and from other regions
//
// In a multi-broker region, a log's worker follows the leader of its stream. Two workers may overlap safely, because
// every append has an expected sequence and seals are write-once.
//
// New validates the configuration. Node.Run starts all components, serves until its context is cancelled, and then
// stops them in this order: links and sealers, listeners for other regions, admin API, gossip, broker.
package node
