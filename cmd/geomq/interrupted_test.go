package main

import (
	"strings"
	"testing"

	"geomq/admin"
)

func TestInterruptedOperationMessages(t *testing.T) {
	for _, c := range []struct {
		order admin.Order
		want  string
	}{
		{admin.DrainRegionOrder{Region: "us-east"}, "the logs of us-east are reopened"},
		{admin.FailbackOrder{Region: "us-east"}, "completed steps remain in effect"},
	} {
		if got := interruptedError(c.order).Error(); !strings.Contains(got, c.want) {
			t.Errorf("%T: %q", c.order, got)
		}
	}
}
