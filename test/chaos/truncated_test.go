package chaos

import (
	"testing"

	"geomq/configs"
	"geomq/geo/control"
)

func flushAsync(c *configs.Config) { c.Logs[0].Flush = configs.FlushAsync }

// An origin without replicas is killed right after an acknowledgement. Its WAL then loses whole records, and looks intact.
func TestFileCutAtRecordAfterKillReusesNoSyncedOffset(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}})
	h := holeHistory()
	fill(t, r, h, 1, 49)
	loseTail := saveWALFiles(t, r.site(t, "us-east"), "*.wal")
	fill(t, r, h, 50, 50)
	r.Kill(t, "us-east")
	loseTail()
	r.Restart(t, "us-east")
	if offset := nextOffset(t, r); offset <= 50 {
		t.Fatalf("I4: offset %d was acknowledged again", offset)
	}
	recorded(t, r, "us-east", control.LogEpoch, "ORDERS@us-east .*newest entries are missing")
}
