package main

import (
	"strings"
	"testing"

	"geomq/internal/admin/api"
)

func TestInterruptedOperationMessages(t *testing.T) {
	for _, c := range []struct {
		op   api.Operation
		want string
	}{
		{api.DrainRegionRequest{Region: "us-east"}, "the logs of us-east are reopened"},
		{api.FailbackRequest{Region: "us-east"}, "completed steps remain in effect"},
	} {
		if got := interruptedError(c.op).Error(); !strings.Contains(got, c.want) {
			t.Errorf("%T: %q", c.op, got)
		}
	}
}
