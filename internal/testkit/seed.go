package testkit

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns the value of GEOMQ_SEED, or a random seed if it is not set, and logs it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("GEOMQ_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("GEOMQ_SEED: %v", err)
		}
	}
	t.Logf("seed %d; set GEOMQ_SEED=%d to repeat this run", seed, seed)
	return seed
}
