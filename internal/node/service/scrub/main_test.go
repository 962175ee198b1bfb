package scrub

import (
	"os"
	"testing"
)

// TestMain creates the shared compressors before any test runs in fake time, because objects created inside a synctest
// bubble cannot be used outside it.
func TestMain(m *testing.M) {
	p := Patch{Entries: list(100, 100)}
	if _, err := ParsePatch(p.Parts(1000)); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
