package private

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestInvalidConsumerStateIsRejected(t *testing.T) {
	dir := t.TempDir()
	if acked, err := ReadAcked(dir, "NOBODY"); err != nil || acked.Last != 0 {
		t.Errorf("of no consumer: %+v, %v", acked, err)
	}
	file := ackedFile(dir, "X")
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, b := range [][]byte{{22}, {22, 3, 0, 0, 0, 0, 0, 0}, {22, 2, 0, 5, 0, 3, 0, 0}, {22, 2, 0, 0, 2, 2, 1, 0, 1}} {
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if acked, err := ReadAcked(dir, "X"); !errors.Is(err, ErrAcked) {
			t.Errorf("%v: %+v, %v", b, acked, err)
		}
		if err := ResetCorrupt(dir, "X"); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadAcked(dir, "X"); (err != nil) != (b[0] == 22 && len(b) > 1 && b[1] == 3) {
			t.Errorf("%v: want a corrupt file emptied and another version's kept: %v", b, err)
		}
	}
}

func FuzzAcked(f *testing.F) {
	f.Add([]byte{22, 2, 1, 1, 3, 3, 2, 100, 1, 1, 0, 2, 2, 0, 0})
	f.Add([]byte{22, 2, 0, 0, 0, 0, 255, 255, 255, 255, 255, 255, 255, 255, 127, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		acked, err := parseAcked(b)
		if err == nil && !slices.IsSorted(acked.Open) {
			t.Fatalf("%v is read %+v", b, acked)
		}
	})
}
