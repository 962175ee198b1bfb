//go:build slow && lab

package chaos

import "testing"

// TestSlowFeatureLab is the gate's run of the feature mix. Its seed is fixed, so that every commit meets the same faults.
// TestSlowCampaign explores other seeds.
func TestSlowFeatureLab(t *testing.T) {
	const seed = 4
	featureMix(seed).run(t, seed, labTime(t))
}
