package vote

import (
	"cmp"
	"fmt"

	"geomq/geo"
)

// PeerID is the name of a peer with its own control log: a region, a witness or a broker.
type PeerID string

// Target is the subject of an election, e.g. "master/ORDERS@us-east/2" or "down/eu-west".
type Target string

// Term is a claim's number and candidate.
type Term struct {
	N         uint64 `json:"n"`
	Candidate PeerID `json:"claimant"`
}

// Compare orders terms by number, and then by candidate.
func (t Term) Compare(u Term) int {
	return cmp.Or(cmp.Compare(t.N, u.N), cmp.Compare(t.Candidate, u.Candidate))
}

// String writes t as "7 of eu-west".
func (t Term) String() string { return fmt.Sprintf("%d of %s", t.N, t.Candidate) }

// Kind is the type of a Record.
type Kind string

// The kinds of records; they are part of the wire format.
const (
	KindClaim   Kind = "vote.claim"
	KindVote    Kind = "vote.vote"
	KindPromise Kind = "vote.promise"
)

// Stage is the progress of a claim.
type Stage string

// The stages of a claim, in their order.
const (
	Wanted    Stage = "wanted"    // collecting votes
	Elected   Stage = "elected"   // elected, and collecting promises
	Open      Stage = "open"      // has the tails; opens its epochs with the first lease
	Withdrawn Stage = "withdrawn" // abandoned or released
)

var stages = map[Stage]int{Wanted: 1, Elected: 2, Open: 3, Withdrawn: 4}

// Record is an entry in a peer's control log. It replaces earlier records with the same Key.
type Record struct {
	// Format is the record format, currently 1.
	Format int    `json:"format"`
	Kind   Kind   `json:"kind"`
	Target Target `json:"target"`
	Peer   PeerID `json:"party"`
	// Term is the term claimed, voted for or promised. In a vote, it is the highest that the peer has voted for, or
	// zero.
	Term Term `json:"term"`
	// Epoch is the epoch number that the term opens. After a vote or promise, lower epochs are rejected.
	Epoch uint64 `json:"epoch,omitempty"`
	// Voters is the configuration of a claim or vote.
	Voters Voters `json:"voters,omitzero"`
	// Passed is, in a vote, the highest term number that may have won under earlier configurations. The voter votes
	// only for higher ones.
	Passed uint64 `json:"passed,omitempty"`
	Stage  Stage  `json:"stage,omitempty"` // claims only
	// Positions holds, in a promise, the peer's position in each log. In a vote or an open claim, it holds the offsets
	// that writers may have used.
	Positions []Position `json:"reaches,omitempty"`
	Override  *Override  `json:"override,omitempty"` // claims only
}

// Key returns the record's compaction key.
func (r Record) Key() string { return string(r.Kind) + "/" + string(r.Target) + "/" + string(r.Peer) }

// Position is a position in a log.
type Position struct {
	Log string `json:"log"`
	// Epochs are the newest epochs of the log's table, at most MaxEpochs.
	Epochs geo.Epochs `json:"epochs"`
	// Offset is the last offset that is stored or reserved.
	Offset geo.Offset `json:"offset"`
	// Note is a master's decision for its successors. It has its own Position, whose Log is NoteLog, whose epoch is the
	// term's, and whose offset counts the term's notes.
	Note string `json:"note,omitempty"`
}

// ByLog indexes positions by their logs.
func ByLog(positions []Position) map[string]Position {
	index := make(map[string]Position, len(positions))
	for _, p := range positions {
		index[p.Log] = p
	}
	return index
}

// NoteLog is the Log of a Position that holds a note. It is not a valid log name, so it cannot collide with one.
const NoteLog = "*"

// Override is an operator's decision to proceed without unreachable voters.
type Override struct {
	By      string   `json:"by"`
	Reason  string   `json:"reason"`
	Without []PeerID `json:"without"`
	// Stopped is the operator's confirmation that the voters in Without are not serving. It is required if they are a
	// majority.
	Stopped bool `json:"stopped,omitempty"`
}

// String describes the override.
func (o Override) String() string {
	return fmt.Sprintf("%s decided without %s: %s", o.By, list(o.Without), o.Reason)
}

// String describes the record.
func (r Record) String() string {
	switch {
	case r.Kind == KindVote && r.Term.N == 0:
		return fmt.Sprintf("%s votes on %s under %s.", r.Peer, r.Target, r.Voters)
	case r.Kind == KindVote:
		return fmt.Sprintf("%s has voted for term %s of %s, under %s.", r.Peer, r.Term, r.Target, r.Voters)
	case r.Kind == KindPromise:
		return fmt.Sprintf("%s has promised term %s of %s to accept nothing older than epoch %d.", r.Peer, r.Term, r.Target, r.Epoch)
	}
	text := fmt.Sprintf("%s claims %s with term %d: %s", r.Peer, r.Target, r.Term.N, r.Stage)
	if r.Override != nil {
		return text + "; " + r.Override.String()
	}
	return text + "."
}
