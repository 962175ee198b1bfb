package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/internal/testkit/must"
)

func TestDataOfAnEarlierReleaseIsReported(t *testing.T) {
	data := t.TempDir()
	check := func() []Finding {
		chk := &checker{Config: Config{Node: &configs.Config{Data: data}}}
		chk.conversion()
		return chk.found
	}
	if found := check(); len(found) > 0 {
		t.Errorf("an empty directory: %+v", found)
	}
	msgs := filepath.Join(data, "jetstream", "APP", "streams", "ORDERS@us-east", "msgs")
	must.NoError(t, os.MkdirAll(msgs, 0o700))
	must.NoError(t, os.WriteFile(filepath.Join(msgs, "1.blk"), make([]byte, 2<<20), 0o600))
	if found := check(); len(found) != 1 || found[0].State != Notice || !strings.Contains(found[0].Text, "has 2 MiB of logs of an earlier release") {
		t.Errorf("a directory of 0.5.0: %+v", found)
	}
	must.NoError(t, os.MkdirAll(filepath.Join(data, "store", "0"), 0o700))
	if found := check(); len(found) != 1 || found[0].State != Problem {
		t.Errorf("a directory with logs of both releases: %+v", found)
	}
}
