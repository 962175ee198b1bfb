package election

import (
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"geomq/geo/vote"
)

// maxElections limits the elections in which a node is a witness.
const mostWitnessed = 256

// Witness votes in the elections of groups to which the node does not belong. It learns their configuration from their
// requests. It is safe for concurrent use.
type Witness struct {
	Self vote.Party
	// Dir stores its records. Restored is as Config.Forgetful.
	Folder    string
	Forgetful bool
	Log       *slog.Logger

	mu        sync.Mutex // guards elections
	elections map[vote.Target]*Election
}

// Answer handles a request from any group that uses this node as a witness.
func (w *Witness) Answer(question []byte) []byte {
	said, _, err := parse(question)
	if err != nil {
		return refuse(err)
	}
	e, err := w.election(said)
	if err != nil {
		return refuse(err)
	}
	return e.Answer(question)
}

func (w *Witness) election(said word) (*Election, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e := w.elections[said.Target]; e != nil {
		return e, nil
	}
	switch {
	case !slices.Contains(said.Terms.Voters, w.Self) || slices.Contains(said.Terms.Holders, w.Self):
		return nil, fmt.Errorf("%w: %s is not a witness for %s", ErrQuestion, w.Self, said.Target)
	case len(w.elections) >= mostWitnessed:
		return nil, fmt.Errorf("%w: %s is a witness for %d groups already", ErrQuestion, w.Self, mostWitnessed)
	}
	if err := os.MkdirAll(w.Folder, 0o700); err != nil {
		return nil, err
	}
	e, err := New(Config{
		Self: w.Self, Target: said.Target, Terms: said.Terms, Log: w.Log, Forgetful: w.Forgetful,
		File: filepath.Join(w.Folder, url.PathEscape(string(said.Target))),
	})
	if err != nil {
		return nil, err
	}
	if w.elections == nil {
		w.elections = map[vote.Target]*Election{}
	}
	w.elections[said.Target] = e
	return e, nil
}
