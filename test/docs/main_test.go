package docs

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.RunExclusive(m, 10) }
