// Package node runs one geomq node. It wires an embedded broker, gossip, replication links and the admin API into one
// process.
//
// The features are packages under replication, availability, messaging and operations, which docs/ARCHITECTURE.md lists. Each gets the services of the
// node in a service.Shared, and declares interfaces for what it needs from other features. It imports neither this
// package nor another feature. This package connects them:
//
//   - node.go, open.go: the Node, and its startup and shutdown order
//   - components.go: the features, and the dependencies of each
//   - tasks.go: the goroutines that Run starts
//   - metadata.go, control.go: the state from the control logs, and the dispatcher that updates it
//   - engine.go: the supervisor, which restarts a failed broker
//   - plan.go, workers.go: the planner, which keeps the set of running logs in step with the configuration
//   - worker.go: the tasks for one CommitLog, on the node that leads it
//   - reload.go: the reloader, which applies configuration changes
//   - links.go, responder.go: requests to and from other regions
//   - catalog.go: the logs and groups, as the broker needs them
//   - backend.go, status.go: the components behind the admin API
//
// The Node creates these parts, and passes each its dependencies. Several features declare an interface named Node. Their
// method names conflict, so each has an adapter, such as bucketNode.
//
// In a multi-broker region, a log's worker runs at its leader. Two workers may overlap safely, because
// every append has an expected sequence and seals are write-once.
//
// New validates the configuration. Node.Run starts all components, serves until its context is cancelled, and then
// waits for its clients to leave, and hands over its leaderships. It stops the workers, features and gateway first, then the listeners for other
// regions and the admin API, then gossip, and the broker last.
//
// Some changes, such as setting a data directory aside, cannot be made while a node runs. The operation records the
// change, and the node restarts within its process, so a crash has the same result. Producers are refused for one or
// two seconds. After a storage error, the shard is opened again. If that does not suffice, or the error is JetStream's, the broker
// restarts with its gate closed.
//
// # Bounds on state
//
// Applications may create and delete consumers, messages and connections without end. A node keeps this much of them:
//
//   - Applications can create 1,000 groups. A group's consumers and metric labels are removed with it.
//   - About 100 deleted groups stay in memory, in groups.json and in the control logs, and more while a region is down.
//     groups.journal grows to the size of groups.json, or to 64 KiB.
//   - A broker has up to 1,000 local consumers, and keeps 2,000 cursors for 15 minutes. It holds 10,000 waiting pull
//     requests for virtual streams, and 10,000 for paused groups.
//   - Memory holds the pending delayed messages, and the IDs of about 200,000 finished ones per region. Package delayed
//     describes the retention of their log. Dead letters have the retention of their source.
//   - Memory holds 10,000 events. The control logs hold the latest event of each key, up to 100,000 in a region's own
//     log. Operations, removed dead letters and the events of former bucket logs expire after 30 days.
//   - The server remembers 10,000 closed connections for /connz.
//   - A node remembers its open connections and up to as many closed ones, 65,536 accepted and 65,536 refused
//     passwords, 1,000 unlisted callers, 1,000 gateways, and 512 nodes that have left.
//   - The RocketMQ listener has up to 4,096 connections, each with 1,024 subscriptions, 4,096 queues and 256 producer
//     groups. It stores the offsets of 1,000 groups of pull consumers.
//
// These have no bound:
//
//   - A deleted bucket leaves one record, so that its revisions continue if the name is used again. Only operators
//     create replicated buckets.
//   - A deleted group of RocketMQ pull consumers leaves one record for each origin.
//   - A purge that a removed origin has not applied takes 20 bytes for each deleted message in each region, until the
//     origin is added again.
//   - Each purge, deletion, epoch, accepted loss and operation on a region leaves one event, as an audit trail.
package node
