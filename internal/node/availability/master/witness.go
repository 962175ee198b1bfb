package master

import (
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"slices"
	"sync"

	"geomq/geo/vote"
	"geomq/internal/sys"
)

// maxElections limits the elections in which a node is a witness.
const maxElections = 256

// Witness votes in the elections of groups to which the node does not belong. It learns their configuration from their
// requests. It is safe for concurrent use.
type Witness struct {
	Self vote.PeerID
	// Dir stores its records. Restored is as in electionConfig.
	Dir      string
	Restored bool
	Log      *slog.Logger

	mu        sync.Mutex // guards elections
	elections map[vote.Target]*Election
}

// Answer handles a request from any group that uses this node as a witness.
func (w *Witness) Answer(request []byte) []byte {
	msg, _, err := parse(request)
	if err != nil {
		return refuse(err)
	}
	e, err := w.election(msg)
	if err != nil {
		return refuse(err)
	}
	return e.Answer(request)
}

func (w *Witness) election(msg message) (*Election, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e := w.elections[msg.Target]; e != nil {
		return e, nil
	}
	switch {
	case !slices.Contains(msg.Terms.Voters, w.Self) || slices.Contains(msg.Terms.Holders, w.Self):
		return nil, fmt.Errorf("%w: %s is not a witness for %s", ErrMessage, w.Self, msg.Target)
	case len(w.elections) >= maxElections:
		return nil, fmt.Errorf("%w: %s is a witness for %d groups already", ErrMessage, w.Self, maxElections)
	}
	if err := sys.MkdirDurably(w.Dir); err != nil {
		return nil, err
	}
	e, err := newElection(electionConfig{
		Self: w.Self, Target: msg.Target, Options: msg.Terms, Log: w.Log, Restored: w.Restored,
		File: filepath.Join(w.Dir, url.PathEscape(string(msg.Target))),
	})
	if err != nil {
		return nil, err
	}
	if w.elections == nil {
		w.elections = map[vote.Target]*Election{}
	}
	w.elections[msg.Target] = e
	return e, nil
}
