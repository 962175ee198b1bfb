// Package node is one node of a region: it wires a broker, gossip, links and the admin API into
// one process.
//
// It is the only package that knows both brokers and regions. What there is to do are jobs, each in
// a folder of its own that can be read without the others; docs/ARCHITECTURE.md lists them.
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
