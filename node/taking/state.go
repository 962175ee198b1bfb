package taking

import (
	"encoding/json"
	"fmt"
	"time"

	"geomq/geo"
)

// phase is how far a log is with a stream.
type phase string

const (
	begun     phase = "begun"     // it is being closed to producers, and has to be empty
	follows   phase = "follows"   // it gets what the stream has and gets
	cutting   phase = "cutting"   // the stream loses its subjects, and the log opens when it has all
	gaveUp    phase = "gave up"   // it stays closed, with what it has
	returning phase = "returning" // it gave up, and the stream has yet to get its subjects back
	over      phase = "over"      // it has been opened
)

// state is what stands with a log's stream. The zero state is that of a log that takes nothing over.
type state struct {
	Phase phase `json:"phase,omitempty"`
	// From are the other server's addresses, without any secret, and Stream is its stream, made at
	// Created.
	From    string    `json:"from,omitempty"`
	Stream  string    `json:"stream,omitempty"`
	Created time.Time `json:"created,omitzero"`
	// Subjects are those that the stream had before cutting over.
	Subjects []string `json:"subjects,omitempty"`
	// Lost says that the other server is gone for good.
	Lost bool `json:"lost,omitempty"`
	// Last is where the stream ended when the log was opened.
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
	text, _ := json.Marshal(s) // texts and times: can't fail
	return string(text)
}

// works tells whether there is something to do.
func (s state) works() bool {
	return s.Phase == begun || s.Phase == follows || s.Phase == cutting || s.Phase == returning
}

// of names the stream.
func (s state) of() string { return fmt.Sprintf("stream %s of %s", s.Stream, s.From) }

// why says why the log is closed, or nothing.
func (s state) why(log geo.LogName) string {
	switch s.Phase {
	case begun, follows:
		return fmt.Sprintf("it takes over %s, and opens by geomq log take %s --cut-over", s.of(), log)
	case cutting:
		return fmt.Sprintf("it takes over %s, and opens when it has all of it", s.of())
	case gaveUp, returning:
		return fmt.Sprintf("it gave up taking over %s: geomq log take %s --from %s --stream %s goes on with it", s.of(), log, s.From, s.Stream)
	}
	return ""
}

// Resting is what a copy of a log remembers of a stream that the log takes over, and why it is closed: the copy
// leaves the other server alone until a person orders it to go on.
func Resting(log geo.LogName, remembered string) (next, why string, err error) {
	s, err := parse(remembered)
	if s.works() {
		s.Phase, s.Subjects = gaveUp, nil
	}
	return s.String(), s.why(log), err
}
