//go:build slow && lab

package chaos

import "testing"

// TestSlowFeatureLab runs the feature mix in the gate. Its seeds are fixed, so that every commit is tested with the same
// faults. TestSlowFeatureLabOnEveryTopology and TestSlowCampaign explore other seeds.
func TestSlowFeatureLab(t *testing.T) {
	for topology, seed := range map[string]uint64{"single brokers": 4, "cluster": 1} {
		t.Run(topology, func(t *testing.T) { featureMix(seed).run(t, seed, labTime(t)) })
	}
}
