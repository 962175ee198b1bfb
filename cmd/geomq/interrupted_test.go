package main

import (
	"strings"
	"testing"

	"geomq/admin"
)

func TestInterruptedOperationMessages(t *testing.T) {
	for _, c := range []struct {
		op   admin.Operation
		want string
	}{
		{admin.DrainRegionRequest{Region: "us-east"}, "the logs of us-east are reopened"},
		{admin.FailbackRequest{Region: "us-east"}, "completed steps remain in effect"},
	} {
		if got := interruptedError(c.op).Error(); !strings.Contains(got, c.want) {
			t.Errorf("%T: %q", c.op, got)
		}
	}
}
