package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"geomq/geo/vote"
)

// voteTransport provides a party's control log and its connections to other parties.
type voteTransport interface {
	// Own returns the party's own records for a target, in order, once the control log has been read. It fails only if
	// ctx is cancelled.
	Own(ctx context.Context, target vote.Target) ([]vote.Record, error)
	// Write appends a record to the control log after all earlier ones, and closes written when it is on disk. It does
	// not block, and never drops a record.
	Write(r vote.Record) (written <-chan struct{})
	// Send sends a message directly to another party. It does not block, and may lose the message.
	Send(to vote.PeerID, l voteMessage)
}

// errVoteMessage reports an invalid message, which the receiver ignores.
var errVoteMessage = errors.New("invalid vote message")

// voteMessage is sent directly between parties. Exactly one of Ask and Grant is set.
type voteMessage struct {
	From  vote.PeerID        `json:"from"`
	Ask   *vote.LeaseRequest `json:"ask,omitempty"`
	Grant *vote.Grant        `json:"grant,omitempty"`
}

// maxMessageBytes exceeds the size of the largest Ask.
const maxMessageBytes = 64 << 10

// Encode returns the JSON encoding.
func (m voteMessage) Encode() []byte {
	b, _ := json.Marshal(m) // cannot fail
	return b
}

// decodeVoteMessage decodes the result of Encode. The error wraps errVoteMessage.
func decodeVoteMessage(b []byte) (voteMessage, error) {
	var l voteMessage
	if len(b) > maxMessageBytes {
		return l, fmt.Errorf("%w: %d bytes", errVoteMessage, len(b))
	}
	if err := json.Unmarshal(b, &l); err != nil {
		return l, fmt.Errorf("%w: %w", errVoteMessage, err)
	}
	if l.From == "" || (l.Ask == nil) == (l.Grant == nil) {
		return l, fmt.Errorf("%w: it needs a sender, and either a request or a grant", errVoteMessage)
	}
	return l, nil
}

func (m voteMessage) target() vote.Target {
	if m.Ask != nil {
		return m.Ask.Target
	}
	return m.Grant.Target
}

func (m voteMessage) event() vote.Event {
	if m.Ask != nil {
		return vote.Requested{From: m.From, Request: *m.Ask}
	}
	return vote.Granted{From: m.From, Grant: *m.Grant}
}
