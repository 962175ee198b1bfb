package chaos

import (
	"testing"

	"geomq/geotest/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, parallel.All) }
