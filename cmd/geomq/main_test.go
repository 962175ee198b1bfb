package main

import (
	"testing"

	"geomq/geotest/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, 8) }
