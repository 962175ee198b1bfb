package wal

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// Inspect returns what Open would return, and changes nothing. If there is a loss, the entries are the salvaged ones.
func Inspect(o Options, after Position) (Recovered, *LossError, error) {
	r := recovery{options: o, replay: replay{after: after}}
	if err := r.read(); err != nil {
		return Recovered{}, nil, fmt.Errorf("read the WAL in %s: %w", o.Dir, err)
	}
	r.replayFiles()
	hardState := &raftpb.HardState{Commit: new(max(r.hard.commit, after.Index))}
	return Recovered{HardState: hardState, Entries: r.entries, Torn: r.torn}, r.loss, nil
}
