package vote

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
)

const (
	format    = 1
	maxRecord = 24 << 20
	maxName   = 160
	maxVoters = 15
	// MaxLogs is the number of logs that a target can have, including its note. A Ready or Raise with more is ignored.
	MaxLogs = 1 << 14
	// maxNote limits the encoded size of a note.
	maxNote = 1 << 20
	// LegacyMaxLogs and legacyMaxNote are the limits of release 0.5.0, which rejects larger records.
	LegacyMaxLogs = 64
	legacyMaxNote = 8 << 10
	// MaxEpochs is the number of epochs that a Position holds. A returning holder is rebuilt if it has more epochs than
	// that which no other peer has.
	MaxEpochs = 6
	// maxNumber bounds numbers and offsets. Records with larger values are rejected.
	maxNumber = 1 << 60
)

// Encode writes r as JSON. The error wraps ErrRecord.
func (r Record) Encode() ([]byte, error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	b, err := json.Marshal(r)
	if err == nil && len(b) > maxRecord {
		err = fmt.Errorf("%d bytes exceed the limit of %d", len(b), maxRecord)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	return b, nil
}

// Decode parses the output of Encode, ignoring unknown fields. Incompatible changes use a new Format, for which the
// error wraps ErrVersion. Other errors wrap ErrRecord.
func Decode(b []byte) (Record, error) {
	var r Record
	if len(b) > maxRecord {
		return Record{}, fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrRecord, len(b), maxRecord)
	}
	var head struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return Record{}, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	if head.Format > format {
		return Record{}, fmt.Errorf("%w: it has format %d, but this program supports %d", ErrVersion, head.Format, format)
	}
	if err := json.Unmarshal(b, &r); err != nil {
		return Record{}, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	if err := r.validate(); err != nil {
		return Record{}, err
	}
	return r, nil
}

func (r Record) validate() error {
	for _, problem := range []string{
		r.head(), r.body(), checkVoters(r.Voters), checkPositions(r.Positions), r.checkOverride(),
	} {
		if problem != "" {
			return fmt.Errorf("%w: %s", ErrRecord, problem)
		}
	}
	return nil
}

func (r Record) head() string {
	switch {
	case r.Format != format:
		return fmt.Sprintf("its format is %d", r.Format)
	case !validName(string(r.Target)):
		return fmt.Sprintf("its target is %.40q", r.Target)
	case !validName(string(r.Peer)):
		return fmt.Sprintf("its peer is %.40q", r.Peer)
	case r.Term.N >= maxNumber || r.Epoch >= maxNumber || r.Passed >= maxNumber:
		return "its numbers are out of range"
	}
	return ""
}

func (r Record) body() string {
	switch r.Kind {
	case KindClaim:
		if stages[r.Stage] == 0 || r.Term.N == 0 || r.Term.Candidate != r.Peer || r.Epoch == 0 {
			return "it is not a valid claim"
		}
	case KindVote:
		partialTerm := (r.Term.N == 0) != (r.Term.Candidate == "")
		invalidCandidate := r.Term.N > 0 && !validName(string(r.Term.Candidate))
		if partialTerm || invalidCandidate {
			return "it is not a valid vote"
		}
	case KindPromise:
		if r.Term.N == 0 || !validName(string(r.Term.Candidate)) || r.Epoch == 0 {
			return "it is not a valid promise"
		}
	default:
		return fmt.Sprintf("its kind is %.40q", r.Kind)
	}
	if r.Kind != KindClaim && (r.Stage != "" || r.Override != nil) {
		return "only a claim can have a stage or an override"
	}
	if (r.Kind == KindPromise) != (len(r.Voters.Members) == 0) {
		return "claims and votes must have voters, and promises must not"
	}
	return ""
}

func checkPositions(positions []Position) string {
	if len(positions) > MaxLogs {
		return fmt.Sprintf("it names %d logs, at most %d are allowed", len(positions), MaxLogs)
	}
	seen := make(map[string]bool, len(positions))
	for _, p := range positions {
		validLog := validName(p.Log) || p.Log == NoteLog
		switch {
		case !validLog || seen[p.Log]:
			return fmt.Sprintf("it names a log %.40q", p.Log)
		case len(p.Epochs) > MaxEpochs:
			return fmt.Sprintf("it has %d epochs of %s", len(p.Epochs), p.Log)
		case p.Epochs.Validate() != nil:
			return fmt.Sprintf("the epochs of %s: %v", p.Log, p.Epochs.Validate())
		case p.Offset >= maxNumber || p.Epochs.Latest().Number >= maxNumber || p.Epochs.Latest().First >= maxNumber:
			return fmt.Sprintf("the position of %s is out of range", p.Log)
		case (p.Log == NoteLog) != (p.Note != "") || !p.Fits():
			return fmt.Sprintf("the note %.40q is invalid or too long", p.Note)
		}
		seen[p.Log] = true
	}
	return ""
}

func (r Record) checkOverride() string {
	o := r.Override
	switch {
	case o == nil:
		return ""
	case o.By == "" || o.Reason == "" || len(o.By)+len(o.Reason) > 1024:
		return "its override needs a name and a reason"
	case len(o.Without) == 0 || len(o.Without) > maxVoters:
		return "its override excludes no voters, or too many"
	}
	for _, p := range o.Without {
		if !validName(string(p)) {
			return fmt.Sprintf("its override excludes %.40q", p)
		}
	}
	return ""
}

// validName reports whether text is printable ASCII that needs no JSON escapes, so that a record's size is predictable.
func validName(text string) bool {
	bad := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"\<>&*`, r) }
	return text != "" && len(text) <= maxName && !strings.ContainsFunc(text, bad)
}

// Fits reports whether the note is small enough to store. Check it before a Raise.
func (p Position) Fits() bool { return noteFits(p.Note, maxNote) }

// FitsLegacy reports whether release 0.5.0 accepts a record or lease request with these positions.
func FitsLegacy(positions []Position) bool {
	tooLong := func(p Position) bool { return !noteFits(p.Note, legacyMaxNote) }
	return len(positions) <= LegacyMaxLogs && !slices.ContainsFunc(positions, tooLong)
}

func noteFits(note string, limit int) bool {
	if note == "" {
		return true
	}
	text, err := json.Marshal(note)
	return err == nil && len(text) <= limit
}

// newest returns the last MaxEpochs epochs of table.
func newest(table geo.Epochs) geo.Epochs { return table[max(0, len(table)-MaxEpochs):] }
