package wal

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

var (
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("the WAL is closed")
	// ErrVersion means that an intact file has a format that this release cannot read.
	ErrVersion = errors.New("unsupported format; a newer release of geomq has written this file")
	// ErrTooLarge is returned for an entry of more than 1 GiB.
	ErrTooLarge = errors.New("the entry is too large for the WAL")
)

// LossError means that acknowledged records may be lost. It describes the first problem found.
type LossError struct {
	File   string
	Offset int64
	Reason string
	// Salvaged has all intact entries after the position, in ascending order, possibly with gaps. If Raft has replaced an entry,
	// and the replacement is lost, it has the replaced one.
	Salvaged []*raftpb.Entry
}

func (e *LossError) Error() string {
	return fmt.Sprintf("the WAL may have lost acknowledged records: %s, at byte %d: %s", e.File, e.Offset, e.Reason)
}
