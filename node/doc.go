// Package node is one node of a region: it wires a broker, gossip, links and the admin API into
// one process.
//
// It is the only package that knows both brokers and regions. What there is to do are jobs, each in
// a folder of its own that can be read without the others:
//
//   - opening: the region's own logs, after each start
//   - replicas: copies of other regions' logs, and keeping them whole
//   - copies: those that several brokers of the region keep
//   - queues: how a log is spread
//   - master: where a region's nodes have brokers of their own
//   - groups: consumer groups
//   - regions: which are lost, drained, added, removed and refilled
//   - entries: orders about single ones, and the ledger
//   - view: all origins' entries of a log in one stream
//   - unreplicated: what other regions lack of a log, and producers meanwhile
//   - retired: logs that the region is not to have any more
//   - handover: what a broker leads, when it is drained, full or stopping
//   - rivals: a second process of the same node
//   - buckets, own: KV buckets that all regions have, and clients' own streams
//   - later: messages that wait for their time or a commit
//   - taking, leafs: streams that are taken over from other NATS servers, and servers that are attached
//   - backups, settings: what a backup is given, and a configuration that is read again
//   - status, events, alerts: what people are told
//
// Jobs are given logs.Log, lead.Lead, gate.Gate and a few functions, never a Node. Here stands:
//
//   - node.go: the order in which everything starts and stops
//   - engine.go: what runs as long as the broker's storage engine does
//   - duty.go: what is done for each log, by the node that leads its stream
//   - plan.go: which logs there are to work on
//   - jobs.go: what each job is given
//   - links.go: what is said to other regions, and answered
//
// In a region of several brokers a log's duty moves with its lead. Two at once do no harm: the
// expected sequence of every append and the write-once seals are what keep a log right.
//
// New validates and prepares, Run starts everything, serves until its context
// ends, and then stops in this order: links and sealers, answers to other
// regions, admin API, gossip, broker.
package node
