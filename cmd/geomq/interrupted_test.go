package main

import (
	"strings"
	"testing"

	"geomq/admin"
)

func TestInterruptedOperationMessages(t *testing.T) {
	for _, c := range []struct {
		op   admin.Order
		want string
	}{
		{admin.DrainRegionOrder{Region: "us-east"}, "the logs of us-east are reopened"},
		{admin.FailbackOrder{Region: "us-east"}, "completed steps remain in effect"},
	} {
		if got := interruptedError(c.op).Error(); !strings.Contains(got, c.want) {
			t.Errorf("%T: %q", c.op, got)
		}
	}
}
