//go:build slow && features

package chaos

import (
	"fmt"
	"testing"

	"geomq/internal/testkit"
)

// TestSlowFeatureLabOnEveryTopology runs the feature mix with consecutive seeds, which select each topology once.
func TestSlowFeatureLabOnEveryTopology(t *testing.T) {
	first := testkit.Seed(t)
	for i := range uint64(len(shapes)) {
		seed := first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) { featureMix(seed).run(t, seed, labTime(t)) })
	}
}
