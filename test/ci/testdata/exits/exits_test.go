// Package exits fails after its only test has passed.
package exits

import (
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	m.Run()
	os.Exit(1)
}

func TestPasses(t *testing.T) {}
