//go:build !linux && !unix

package sample

import "testing"

func TestNotBuilt(t *testing.T) {}
