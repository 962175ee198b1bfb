//go:build slow && load

package chaos

import "testing"

// This column of docs/compatibility.md has dozens of replicated consumers, and keeps two cores busy. Its time limits hold only
// if no other test runs beside it.
func TestSlowCompatibilityThreeBrokersFourQueues(t *testing.T) {
	testCompatibility(t, "3 brokers, 4 queues", 3, 4)
}
