//go:build slow && lab

package chaos

import "testing"

// TestSlowInitLab runs the init mix in CI, always with the same faults. TestSlowCampaign draws others.
func TestSlowInitLab(t *testing.T) {
	gate := mix{name: initMix.name, custom: func(t *testing.T, r *result) {
		runInitLab(t, r, func(l *initLab) []fault {
			return []fault{l.drill("east"), l.hangDisks("region", l.nodes("west")), l.kill("region", l.nodes("east"))}
		})
	}}
	gate.run(t, 1, 0)
}
