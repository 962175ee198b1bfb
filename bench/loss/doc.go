// Package loss runs a region failure scenario: three regions as processes, a SIGKILL of one, and its recovery.
//
// Each region has one node with default settings, a standalone gateway, and a plain nats.go application that publishes
// at a steady rate and consumes in a group. Run measures the time until the failed region's application publishes
// again, until another region consumes its backlog, and until failback. It also counts lost and duplicate messages. A
// message is lost if it was acknowledged but never delivered, even after the region returned with its disk.
//
// Concurrency and cleanup are as in package bench/ha.
package loss
