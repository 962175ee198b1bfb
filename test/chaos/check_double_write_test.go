package chaos

import (
	"strings"
	"testing"
	"time"
)

func TestCheckerDetectsEachViolationOfDoubleWrite(t *testing.T) {
	for name, c := range map[string]struct {
		kept     int
		takeover Takeover
		want     string
	}{
		"in force":                   {4, Takeover{}, ""},
		"alone, and nothing is lost": {4, Takeover{Alone: true, LossReported: true}, ""},
		"alone":                      {2, Takeover{Alone: true, LossReported: true}, ""},
		"lost silently":              {2, Takeover{}, "no period alone was recorded"},
		"lost while in force":        {2, Takeover{LossReported: true}, "no period alone was recorded"},
		"alone without a report":     {2, Takeover{Alone: true}, "no possible loss is reported"},
		"false report":               {4, Takeover{LossReported: true}, "although double write was in force"},
	} {
		h, entries := fourAcked()
		h.RecordDiskLoss(h.Origin, time.Time{})
		_, err := h.Evaluate([]LogCopy{{Region: "r", Entries: entries[:c.kept]}}, CheckOptions{Takeover: &c.takeover})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
