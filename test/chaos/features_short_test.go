//go:build slow && lab

package chaos

import "testing"

// Only the feature mix with single brokers has disk faults.
func TestSlowFeatureLabWithSingleBrokers(t *testing.T) { featureMix(4).run(t, 4, labTime(t)) }
