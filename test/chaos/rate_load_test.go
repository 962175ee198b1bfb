//go:build slow && load

package chaos

import (
	"testing"

	"geomq/internal/testkit"
)

func TestSlowRateLab(t *testing.T) { rateMix.run(t, testkit.Seed(t), labTime(t)) }
