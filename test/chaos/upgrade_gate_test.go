//go:build slow && upgrade

package chaos

import "testing"

func TestSlowUpgradeOfCluster(t *testing.T) { upgradeRegions(t, 3) }
