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
//   - A new deployment has a users file. It lists the operator and backup jobs (CN=operator and CN=backup, with the role
//     admin), Prometheus and the gateways (CN=prometheus and CN=gateway, with view), and the access key. If the file was
//     given, unlisted clients are refused. Otherwise they are applications without a role.
//   - All errors in a Spec are reported at once.
//   - Keys are readable only by their owner. The CA key is in no node's directory.
//
// # Ports and gateways
//
// Nodes on the same machine get ports that are 10 apart, and each needs its own data directory. A host such as
// host:5222 sets the NATS port, and shifts the other ports by the same amount.
//
// A gateway may pass TLS through. Its host is therefore added to the certificates of new nodes, and new clusters get
// broker.no_advertise, so that clients cannot bypass it.
//
// # Failure
//
// Directories are written in a staging area and then renamed. An interrupted run can be repeated, and keeps the
// completed directories.
package layout
