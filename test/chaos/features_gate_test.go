//go:build slow && lab

package chaos

import "testing"

// TestSlowFeatureLab runs the feature mix in CI. Its seed is fixed, so that every commit is tested with the same
// faults. TestSlowCampaign explores other seeds.
func TestSlowFeatureLab(t *testing.T) {
	const seed = 4
	featureMix(seed).run(t, seed, labTime(t))
}
