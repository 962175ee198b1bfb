package docs

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) {
	parallel.Sample("TestTutorialSessionsRun") // the commands of the other pages run with -tags deployment
	parallel.RunExclusive(m, 10)
}
