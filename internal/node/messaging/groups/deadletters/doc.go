// Package deadletters stores the messages that consumer groups could not process. Each log has a dead-letter log: that
// of ORDERS is ORDERS-DLQ, with the topic dead-letters.ORDERS.>. As with any log, each region writes its own, and all
// regions replicate it.
//
// Each node derives these logs from the definitions of groups, and they outlive their groups. With a master and slaves, they
// count against the region's limit of queues. A group that consumes dead letters cannot dead-letter them again.
//
// # Storing a dead letter
//
// The node stores the dead letter before it acknowledges the original. If it crashes in between, the message is
// redelivered, and its log and offset serve as the idempotency key. A consumer gives up on a message only while a pull
// request is waiting. If a group has no members, the node therefore sends a request that no message fits.
//
// The headers Dead-Letter-Group, Dead-Letter-From, Dead-Letter-Subject and Dead-Letter-Reason describe the original.
// Dead-Letter-Message-Id has the producer's ID, because a republished message gets a new one. Original headers of more
// than 64 KiB are stored before the body, with their length in Dead-Letter-Header-Bytes.
//
// For copies in other origins' logs, a dead letter counts as processed, whereas a message that a reset has
// skipped does not.
//
// # Retries
//
// A group with a delivery limit also consumes the dead-letter log, filtered to its own subject. A retry copies the dead
// letter to that subject and then deletes it, so retries replicate and fail over like other messages. Readers of the
// whole log see the copies, which count against its retention. Rewinding the group's consumer instead would fail if the
// original has expired, and a cluster would redeliver everything after it.
//
// To receive retries through client.Work or geomq.fetch, a team needs the right to read the dead-letter log. A group
// cannot be deleted until its retries are processed, or skipped by a reset.
//
// # Alternatives
//
//   - JetStream's term acknowledges the message first, and its advisory can be lost.
//   - A dead-letter log for every log would double the streams and links, most of which would be empty.
//   - With an operation that adds arbitrary logs, regions would have to agree on a list of logs besides their files.
//   - One log for all dead letters is not possible, because the source logs may be in different regions.
package deadletters
