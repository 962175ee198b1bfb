package migrate

import (
	"encoding/json"
	"fmt"
	"time"

	"geomq/geo"
)

// phase is the stage of a migration.
type phase string

const (
	begun     phase = "begun"     // the log is being closed, and must be empty
	follows   phase = "follows"   // the log copies the stream
	cutting   phase = "cutting"   // the stream loses its subjects, and the log opens once it has caught up
	aborted   phase = "gave up"   // the log stays closed with the messages copied so far
	returning phase = "returning" // aborted, but the stream's subjects are not restored yet
	over      phase = "over"      // the log is open
)

// state is stored with a log's stream. The zero value means no migration.
type state struct {
	Phase phase `json:"phase,omitempty"`
	// From lists the source server's addresses, without credentials. Stream and Created identify the stream.
	From    string    `json:"from,omitempty"`
	Stream  string    `json:"stream,omitempty"`
	Created time.Time `json:"created,omitzero"`
	// Subjects are the stream's subjects before the cut-over.
	Subjects []string `json:"subjects,omitempty"`
	// Lost reports that the source server is permanently gone.
	Lost bool `json:"lost,omitempty"`
	// Last is the stream's last sequence when the log was opened.
	Last geo.Offset `json:"last,omitempty"`
}

func parse(text string) (s state, err error) {
	if text != "" {
		err = json.Unmarshal([]byte(text), &s)
	}
	return s, err
}

func (s state) String() string {
	if s.Phase == "" {
		return ""
	}
	text, _ := json.Marshal(s) // cannot fail
	return string(text)
}

// active reports whether the phase has work to do.
func (s state) active() bool {
	return s.Phase == begun || s.Phase == follows || s.Phase == cutting || s.Phase == returning
}

// of describes the source stream.
func (s state) of() string { return fmt.Sprintf("stream %s of %s", s.Stream, s.From) }

// why returns why the log is closed, or "".
func (s state) why(log geo.LogName) string {
	switch s.Phase {
	case begun, follows:
		return fmt.Sprintf("it is migrating %s, and opens with geomq log take %s --cut-over", s.of(), log)
	case cutting:
		return fmt.Sprintf("it is migrating %s, and opens when it has caught up", s.of())
	case aborted, returning:
		return fmt.Sprintf("the migration of %s was aborted: geomq log take %s --from %s --stream %s resumes it", s.of(), log, s.From, s.Stream)
	}
	return ""
}

// Suspend returns the migration state for a copy of a log, and why that copy is closed. The copy does not contact the
// source server until an operator resumes the migration.
func Suspend(log geo.LogName, stored string) (next, why string, err error) {
	s, err := parse(stored)
	if s.active() {
		s.Phase, s.Subjects = aborted, nil
	}
	return s.String(), s.why(log), err
}
