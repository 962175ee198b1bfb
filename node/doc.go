// Package node runs one geomq node. It wires an embedded broker, gossip, replication links and the admin API into one
// process.
//
// The features are packages under internal/feature, which docs/ARCHITECTURE.md lists. Each declares the interfaces that
// it needs, and imports neither this package nor another feature. This package connects them:
//
//   - node.go: the Node and the tasks that Run starts
//   - open.go: startup and shutdown order
//   - components.go: the dependencies of each component
//   - engine.go: tasks that restart with the broker's storage engine
//   - plan.go, workers.go: the set of running logs, which follows the running configuration
//   - worker.go: the tasks for one CommitLog, on the node that leads its stream
//   - control.go, reload.go: dispatching control records and configuration changes
//   - links.go: requests to and from other regions
//   - backend.go, status.go: the components behind the admin API
//
// In a multi-broker region, a log's worker follows the leader of its stream. Two workers may overlap safely, because
// every append has an expected sequence and seals are write-once.
//
// New validates the configuration. Node.Run starts all components, serves until its context is cancelled, and then
// waits for its clients to leave, and hands over its leaderships. It stops the workers, features and gateway first, then the listeners for other
// regions and the admin API, then gossip, and the broker last.
//
// Some changes, such as setting a data directory aside, cannot be made while a node runs. The operation records the
// change, and the node restarts within its process, so a crash has the same result. Producers are refused for one or
// two seconds. After a storage error only the broker restarts, with its gate closed.
package node
