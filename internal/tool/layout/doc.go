// Package layout generates a deployment's files from a list of regions, hosts and logs. It writes one directory per
// node, to be installed as /etc/geomq.
//
//	existing, err := layout.Read("deployment") // nodes from earlier runs, if any
//	plan, err := layout.New(spec, existing)    // no I/O
//	err = plan.Write("deployment")
//
// # Guarantees
//
//   - Each configuration passes configs.Validate, and each certificate covers its hosts.
//   - Existing nodes and their files are not changed. New nodes get the same CA, gossip key, users file, failover
//     settings, RocketMQ settings, alerts and max_payload.
//   - A new deployment with a users file refuses unlisted clients, and lists its operator, gateways and access key.
//   - All errors in a Spec are reported at once.
//   - Keys are readable only by their owner. The CA key is in no node's directory.
//
// # Failure
//
// Directories are written in a staging area and then renamed. An interrupted run can be repeated, and keeps the
// completed directories.
package layout
