package wal

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	logSuffix = ".wal"
	markName  = "synced"
	// markNumber is the file number under the mark's checksum. Log files are numbered from 1.
	markNumber = 0
)

func (o Options) logPath(number uint64) string {
	return path.Join(o.Dir, fmt.Sprintf("%016x%s", number, logSuffix))
}

func (o Options) markPath() string { return path.Join(o.Dir, markName) }

// parseName returns the number of a log file, or of the temporary file that precedes it.
func parseName(name string) (number uint64, ok bool) {
	digits, _, found := strings.Cut(name, logSuffix)
	number, err := strconv.ParseUint(digits, 16, 64)
	return number, found && err == nil
}

// hardState is a raftpb.HardState without pointers.
type hardState struct{ term, vote, commit uint64 }

func hardStateOf(hs *raftpb.HardState) hardState {
	return hardState{hs.GetTerm(), hs.GetVote(), hs.GetCommit()}
}

func (h hardState) encode(e *encoder) { e.add(kindHardState, nil, h.term, h.vote, h.commit) }

func decodeHardState(r record) hardState { return hardState{r.field(0), r.field(1), r.field(2)} }

// fileStart is the first record of a log file.
type fileStart struct {
	// previousSize is the length of the previous file's records, all of which are durable. Any later bytes there are ignored.
	previousSize int64
	// last is the log's last entry at that point. Replay after that index, or a higher one, needs no earlier file.
	last Position
	hard hardState
}

func (s fileStart) encode(e *encoder) {
	e.add(kindStart, nil, uint64(s.previousSize), s.last.Index, s.last.Term, s.hard.term, s.hard.vote, s.hard.commit)
}

func decodeFileStart(r record) fileStart {
	return fileStart{
		previousSize: int64(r.field(0)),
		last:         Position{r.field(1), r.field(2)},
		hard:         hardState{r.field(3), r.field(4), r.field(5)},
	}
}

// mark is the only record of the file "synced". It states that the name of a log file is durable, and its first size bytes.
//
// Only the mark can show that the last batch was synced, or that the newest file is missing. It is overwritten after each sync of
// the log, but is itself synced only for a new file and by Close. So it may be outdated or invalid, and is only a lower bound.
type mark struct {
	number uint64
	size   int64
	// acknowledged is the end of the records that were acknowledged without a sync. See WAL.MarkAcknowledged.
	acknowledged int64
}

func (m mark) encode(e *encoder) {
	e.add(kindMark, nil, m.number, uint64(m.size), uint64(m.acknowledged))
}

func decodeMark(r record) mark { return mark{r.field(0), int64(r.field(1)), int64(r.field(2))} }
