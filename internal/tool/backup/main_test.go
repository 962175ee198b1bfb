package backup_test

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) {
	// One test for each feature. The others run with -tags deployment.
	parallel.Sample(
		"TestLostRegionIsRestoredAndCatchesUp",
		"TestInterruptedAndCorruptBackups",
	)
	parallel.Run(m, parallel.All)
}
