//go:build slow

package chaos

import (
	"cmp"
	"os"
	"strconv"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// TestSlowLab runs every fault mix for GEOMQ_LAB_SECONDS, 20 by default.
func TestSlowLab(t *testing.T) {
	seed := testkit.Seed(t)
	for _, m := range basicMixes(seed) {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			m.run(t, seed, labTime(t))
		})
	}
}

func labTime(t *testing.T) time.Duration {
	t.Helper()
	text := cmp.Or(os.Getenv("GEOMQ_LAB_SECONDS"), "20")
	seconds, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("GEOMQ_LAB_SECONDS: %v", err)
	}
	return time.Duration(seconds) * time.Second
}
