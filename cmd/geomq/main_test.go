package main

import (
	"testing"

	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) {
	runMainIfAsked()
	parallel.Run(m, 8)
}
