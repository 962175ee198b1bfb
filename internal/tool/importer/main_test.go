package importer

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, 8) }
