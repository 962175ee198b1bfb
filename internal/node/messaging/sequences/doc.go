// Package sequences provides a node's part of the sequence numbers that geomq/broker/consume/sequence defines. It keeps the
// segments of all regions, which are records of the control logs, and starts the order logs.
//
// A log gets its order logs, in all regions, when any region stores the first segment for it. That happens when a
// client first needs a number, so logs that only have consumers with acknowledgements cost nothing.
//
// Every region copies the segments of removed regions to its own control log, so that their numbers stay valid in regions
// that are added later.
//
// A Registry is safe for concurrent use.
package sequences
