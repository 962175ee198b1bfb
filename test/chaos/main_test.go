package chaos

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) {
	// One test for each feature. The others run with -tags deployment.
	parallel.Sample(
		"TestKill",
		"TestPowerCutOfAReplica",
		"TestSlaveTakesOverFromKilledMaster",
		"TestGatewayClientFailsOverAndBack",
	)
	parallel.Run(m, parallel.All)
}
