//go:build slow && upgrade

package chaos

import "testing"

func TestSlowRollingUpgradeOfCluster(t *testing.T) { rollingUpgrade(t, 3) }
