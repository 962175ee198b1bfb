//go:build slow

package chaos

import "testing"

// TestSlowViewKills is TestAViewIsKilledWhileItMerges with forty kills.
func TestSlowViewKills(t *testing.T) { killMerging(t, 40) }

// TestSlowViewPowerCuts is TestAViewLosesPower with ten power cuts.
func TestSlowViewPowerCuts(t *testing.T) { cutViewsPower(t, 10) }
