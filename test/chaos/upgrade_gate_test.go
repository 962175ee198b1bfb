//go:build slow && upgrade

package chaos

import "testing"

func TestSlowNodesAreUpgradedOneByOne(t *testing.T) {
	upgrades(t, 1, releases[0], releases[len(releases)-1])
}

func TestSlowBrokersAreUpgradedOneByOne(t *testing.T) {
	upgrades(t, 3, releases[0], releases[len(releases)-1])
}
