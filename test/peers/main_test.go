package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

func TestInvalidFlagsAreRejected(t *testing.T) {
	for args, want := range map[string]string{
		"-compare steady,pulsar": `unknown comparison "pulsar"`,
		"kafka":                  "-compare",
		"-events 10":             "-events",
		"-rounds 0":              "-rounds",
		"-warm-up -1":            "-warm-up",
	} {
		if _, err := parseOptions(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", args, err, want)
		}
	}
}

func TestSystemsAlternateAndWarmUpIsNotRecorded(t *testing.T) {
	s := &session{options: options{rounds: 3, warmUp: 2}, progress: io.Discard}
	native := s.addSystem("go", subject, nil)
	jvm := s.addSystem("jvm", peer, nil)
	jvm.warmUp = s.warmUp

	var turns []string
	must.NoError(t, alternate(t.Context(), s, []*system{native, jvm}, func(system *system, _ context.Context, turn turn) error {
		turns = append(turns, system.name)
		turn.record(row{}, float64(turn.round))
		return nil
	}))
	if got, want := strings.Join(turns, " "), "jvm go jvm go jvm jvm go go jvm"; got != want {
		t.Errorf("the turns are %q, want %q", got, want)
	}
	if got := fmt.Sprint(s.results.values[cell{"jvm", row{}}]); got != "[1 2 3]" {
		t.Errorf("the recorded rounds are %s", got)
	}
}

func TestBacklogDetectsRepeatedAndChangedMessages(t *testing.T) {
	for received, valid := range map[string]bool{"a b c": true, "c a b": true, "a b b": false, "a b x": false} {
		b := newBacklog([][]byte{[]byte("a"), []byte("b"), []byte("c")})
		var err error
		for body := range strings.FieldsSeq(received) {
			err = b.remove([]byte(body))
		}
		if (err == nil) != valid {
			t.Errorf("%s: %v", received, err)
		}
	}
}

// fixedCounts is a regionPair that only reports its numbers of messages.
type fixedCounts struct {
	regionPair
	origin, replica int
}

func (f fixedCounts) originCount(context.Context) (int, error)  { return f.origin, nil }
func (f fixedCounts) replicaCount(context.Context) (int, error) { return f.replica, nil }

func TestBothRegionsMustHaveExactlyThePublishedMessages(t *testing.T) {
	for counts, valid := range map[[2]int]bool{{5, 5}: true, {5, 4}: false, {5, 6}: false, {6, 5}: false, {4, 4}: false} {
		if err := checkCounts(t.Context(), fixedCounts{origin: counts[0], replica: counts[1]}, 5); (err == nil) != valid {
			t.Errorf("%v: %v", counts, err)
		}
	}
}

func TestProcessorDescriptionNamesSHAInstructions(t *testing.T) {
	for flags, want := range map[string]string{
		"avx2 sha_ni vaes": "2 cores of Xeon, with SHA-256 instructions.",
		"aes sha1 sha2":    "2 cores of Xeon, with SHA-256 instructions.",
		"avx2 sha1":        "2 cores of Xeon, without SHA-256 instructions.",
	} {
		if got := describeProcessor("model name\t: Xeon\nflags\t: "+flags+"\n", 2); got != want {
			t.Errorf("%s: got %q", flags, got)
		}
	}
}
