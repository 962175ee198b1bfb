package main

import (
	"path/filepath"
	"testing"
)

func TestBenchMirrorRejectsInvalidFlags(t *testing.T) {
	t.Parallel()
	for flag, message := range map[string]string{
		"--events=0": "Events is 0", "--rounds=0": "Rounds is 0", "--delay=-1s": "a round trip of -1s",
		"--mbit=-1": "--mbit must be between",
	} {
		r := newCLI(nil).run(t.Context(), "bench", "mirror", flag)
		if r.code != exitUsage {
			t.Errorf("%s: exit code %d", flag, r.code)
		}
		contains(t, r.err, message, "--help")
	}
	missing := filepath.Join(t.TempDir(), "missing.ndjson")
	if r := newCLI(nil).run(t.Context(), "bench", "mirror", "--input", missing); r.code != exitFailed {
		t.Errorf("a file that is not there: exit code %d", r.code)
	}
}
