//go:build slow

package backup_test

import (
	"testing"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// TestSlowRepeatedRestoresPreserveWhatClientsSee also backs up regions that were restored before.
func TestSlowRepeatedRestoresPreserveWhatClientsSee(t *testing.T) {
	parallel.Deploy(t, 3)
	seed := testkit.Seed(t)
	t.Run("one broker", func(t *testing.T) { checkRestores(t, seed, 3, singleRegion(t)) })
	t.Run("three brokers", func(t *testing.T) { checkRestores(t, seed, 1, cluster(t, "MDEyMzQ1Njc4OWFiY2RlZg==")...) })
}
