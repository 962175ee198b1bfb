// Package stores checks that the data directories and backups of every release open whole.
//
//	go test -tags slow,stores ./test/stores
//
// The tests start the current binary on a stored fixture, and use only NATS clients and commands. They know nothing
// about the files in a data directory, so they also test any migration of those.
//
// # Fixtures
//
// Each directory in testdata is a deployment of the regions us-east and eu-west, as a release left it:
//
//	data.tar.zst   the data directory of each node, the users file, and possibly backups/REGION
//	NODE.yaml      each node's configuration, with variables for its ports and directories
//	contents.json  what the deployment must contain
//
// A fixture is named COMMIT-TOPOLOGY-ENDING. In us-east, the topology is a single broker, a pair of a master and a slave,
// or a cluster of three brokers. eu-west always has one broker. The nodes were either stopped cleanly, or killed with
// SIGKILL just after a publish that eu-west did not replicate. The stopped fixtures have the backups.
//
// The fixtures named NUMBER-COMMIT have single brokers that were stopped cleanly. Their archive is data.tar.gz, and their
// contents.json has only digests of messages, and the size of a group's backlog.
//
// The backup of a cluster has no delivery counts, and only the ack floor of a JetStream consumer. Before 0.5.0, groups were
// such consumers. After a restore, these may repeat the messages that follow their first unacknowledged one.
//
// An unpacked directory is a copy, so its logs always recover and begin a new epoch. The upgrade tests in package chaos
// cover a directory that stays in place.
//
// # Recording a release
//
//	go test -tags slow,stores ./test/stores -timeout 30m -run OpenWhole/COMMIT -record COMMIT
//
// This builds the commit, records each topology with both endings, and then checks the new fixtures. The recorder reads
// the contents through the release's binary, and fails unless they agree with what it has published, deleted and
// acknowledged. Never change or delete a fixture, because users have the same data.
//
// # Time
//
// A fixture must pass on any later date. It therefore has no certificate, TTL or inactive threshold, and the only age limit
// in its configuration is 200 years. The checks do not depend on a deduplication window or on events. Two things do change:
//
//   - No delay can exceed 366 days. A delayed message must be pending until it is due, and delivered once after that.
//     An open transaction stays pending, because it lapses after a number of status checks.
//   - Control logs keep their records for 30 days. Groups and buckets must outlast that.
package stores
