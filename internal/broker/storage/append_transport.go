package storage

import (
	"strconv"
)

// transport is the method by which an Appender sends entries to the server.
type transport int

const (
	// batched uses fast-ingest batches (ADR-50), for replicated streams and fenced origins.
	batched transport = iota
	// chained uses ordinary publishes and requests an ack only for the last of each segment. It is for replicas on a
	// standalone server. Each entry expects its predecessor, so nothing is stored after a lost or rejected entry, and
	// one ack covers all earlier entries.
	//
	// This has two preconditions. The server must check the expectation when it stores the entry, which only
	// single-copy streams do. And there must be no other writer: a foreign entry would take the offset of one of ours,
	// whose rejection is not reported, and our next entry would be accepted after it. A chained Appender therefore has
	// its own subject (Ingest.TakeOver). Where possible, it calls the server directly (append_direct.go).
	chained
	// proposed submits Raft proposals on the leader of a replicated stream. One ack covers all earlier entries.
	proposed
	// single uses ordinary publishes with one ack each, for streams that do not accept batches.
	single
)

// transport returns the cheapest transport that is safe for the log.
func (t *AppendTarget) transport(plain bool) transport {
	switch {
	case plain:
		return single
	case t.Standalone:
		return chained
	case t.FastIngest:
		return batched
	}
	return single
}

const (
	// batchEntries limits a fast-ingest batch. Batches are short because only the final ack reports the stream
	// sequence.
	batchEntries = 500
	// chainEntries limits a segment of a chain, whose ack is the only sign of progress.
	chainEntries = 100
)

// maxEntries returns the size limit of the batch with the given number. The first entry of a chain is sent alone, so
// that the next Appender reproduces and reports a rejection that had no ack.
func (t transport) maxEntries(number uint64) uint64 {
	switch {
	case t == batched:
		return batchEntries
	case t == chained && number > 1, t == proposed:
		return chainEntries
	}
	return 1
}

// acked returns the entry count expected in the ack of b.
func (t transport) acked(b *batch) uint64 {
	if t == batched {
		return b.count()
	}
	return 1
}

// probeToken ends the reply subject of a probe.
const probeToken = ".probe"

var impossibleHeader = []byte("NATS/1.0\r\nNats-Expected-Last-Sequence: " + strconv.Itoa(ImpossibleSequence) + "\r\n\r\n")
