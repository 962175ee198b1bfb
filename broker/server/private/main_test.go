package private

import (
	"flag"
	"os"
	"testing"
)

// TestMain keeps the property tests short by default; override it with -rapid.checks 300. A failure prints its seed.
func TestMain(m *testing.M) {
	for name, value := range map[string]string{"rapid.checks": "12", "rapid.shrinktime": "5s", "rapid.nofailfile": "true"} {
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
