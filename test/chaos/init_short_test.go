//go:build slow && lab

package chaos

import "testing"

// TestSlowInitLab runs the init mix in CI, always with the same faults. TestSlowCampaign draws others.
func TestSlowInitLab(t *testing.T) {
	short := mix{name: initMix.name, custom: func(t *testing.T, r *result) {
		runInitLab(t, r, generatedOptions{}, func(l *initLab) {
			l.round(l.drill("east"))
			l.round(l.hangDisks("region", l.nodes("west")))
			l.round(l.kill("region", l.nodes("east")))
		})
	}}
	short.run(t, 1, 0)
}

func TestSlowInitLabWithConfirmedLogs(t *testing.T) {
	short := mix{name: initConfirmMix.name, custom: func(t *testing.T, r *result) {
		runInitLab(t, r, confirmOptions(r.Seed), func(l *initLab) {
			l.round(l.refuseEverywhereButSouth())
			l.round(l.refuse("RMQ", "east"))
		})
	}}
	short.run(t, 2, 0)
}
