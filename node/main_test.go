package node_test

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, parallel.All) }
