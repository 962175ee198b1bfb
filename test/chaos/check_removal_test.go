package chaos

import (
	"strings"
	"testing"
)

func TestCheckerDetectsEachViolationOfRetentionAndErasure(t *testing.T) {
	one, both := map[string]bool{"a": true}, map[string]bool{"a": true, "b": true}
	files := map[string][]string{"us-east": nil, "eu-west": {"wal/1"}}
	for name, c := range map[string]struct {
		history interface{ Check() error }
		want    string
	}{
		"all processed":              {Retention{Acknowledged: both, Processed: both}, ""},
		"an unknown publish arrives": {Retention{Acknowledged: one, Processed: both}, ""},
		"a group is overtaken":       {Retention{Acknowledged: both, Processed: one}, "I19: the group never received the acknowledged message b"},
		"a region is overtaken":      {Retention{Halted: []string{"us-east:eu-west"}}, "I19: retention has overtaken"},
		"bytes are left":             {Erasure{Files: files}, "I20: eu-west has confirmed"},
		"their region is named":      {Erasure{Files: files, Outstanding: []string{"eu-west"}}, ""},
	} {
		err := c.history.Check()
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
