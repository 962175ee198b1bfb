//go:build slow && damage

package chaos

import (
	"fmt"
	"testing"

	"geomq/internal/testkit"
)

// TestSlowDamageLab runs the damage mix with consecutive seeds.
func TestSlowDamageLab(t *testing.T) {
	const runs = 30
	first := testkit.Seed(t)
	for i := range uint64(runs) {
		t.Run(fmt.Sprint(first+i), func(t *testing.T) { damageMix.run(t, first+i, 0) })
	}
}
