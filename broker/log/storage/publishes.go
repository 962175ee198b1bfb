package storage

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
)

// The server stores producers' messages itself. The functions in this file change how it does that for one log.

type (
	// Tap observes the publishes to a log.
	Tap = private.Tap
	// Verdict is a Tap's decision on a message with Nats-Expected headers.
	Verdict = private.Verdict
	// Confirmer holds back the acknowledgements of a log.
	Confirmer = private.Confirmer
	// HeldAck is an acknowledgement that its producer has not received yet.
	HeldAck = private.HeldAck
)

// HeldAckOf returns an acknowledgement of the storage engine as a HeldAck.
func HeldAckOf(offset geo.Offset, ack private.Ack) HeldAck { return private.HeldAckOf(offset, ack) }

// InstallTap attaches the Tap that newTap returns to the server's copy of a stream. It does nothing if there is no copy.
func InstallTap(s *server.Server, account, name string, newTap func() Tap) error {
	stream, err := private.StreamOf(s, account, name)
	if err != nil {
		return nil
	}
	tap := newTap()
	return tap.Install(stream)
}

// Reserved reports whether a producer's message may have the offset next. See broker.Config.Reserved.
type Reserved func(id geo.CommitLog, next geo.Offset) (reserved bool, raised <-chan struct{})

// EnableGroupCommit lets the waiting messages of a standalone server's log share a write, and an fsync if it is synced.
// If reserved is not nil, it limits the offsets of producers' messages.
func EnableGroupCommit(s *server.Server, id geo.CommitLog, reserved Reserved) error {
	if reserved == nil {
		return private.EnableGroupCommit(s, datadir.AppAccount, id.Stream(), nil)
	}
	return private.EnableGroupCommit(s, datadir.AppAccount, id.Stream(), func(subject string, next geo.Offset) (bool, <-chan struct{}) {
		// A fence, recovery and a slave's link write through an Appender, at offsets that an earlier master has used.
		if strings.HasPrefix(subject, streams.IngestStart) {
			return true, nil
		}
		return reserved(id, next)
	})
}

// DiscardQueued drops the publishes that a log has received but not begun to store.
func DiscardQueued(s *server.Server, id geo.CommitLog) error {
	return private.DiscardQueued(s, datadir.AppAccount, id.Stream())
}

// RelaxSync stops a store from syncing every message.
func RelaxSync(store server.StreamStore) error {
	policy, err := private.PolicyOf(store)
	if err != nil {
		return err
	}
	policy.Relax()
	return nil
}

// Flusher syncs the entries that an Appender has written with one fsync.
type Flusher = private.Flusher

// FlusherOf returns nil if the store does not sync every message, or the nats-server version is unsupported.
func FlusherOf(store server.StreamStore) *Flusher { return private.FlusherOf(store) }
