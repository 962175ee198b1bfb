//go:build slow && mix

package chaos

import "testing"

// TestSlowFeatureLab runs the feature mix with a cluster in the gate. Its seed is fixed, so that every commit is tested with
// the same faults. TestSlowFeatureLabOnEveryTopology and TestSlowCampaign explore other seeds.
func TestSlowFeatureLab(t *testing.T) { featureMix(1).run(t, 1, labTime(t)) }
