package logs

import (
	"testing"

	"geomq/geo"
	"geomq/geo/control"
)

func TestPurgeIsDistinguishedFromOtherRemovals(t *testing.T) {
	const prefix = "log.deleted/ORDERS@us-east/us-east"
	log := &Log{ID: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}, Region: "us-east"}
	purge := log.PurgeRecord(7, "")
	if want := prefix + "/before/8"; purge.Key != want {
		t.Errorf("the key of a purge is %s, want %s", purge.Key, want)
	}
	for want, r := range map[Removal]control.Record{
		Purged:     purge,
		Lost:       {Kind: control.LogDeleted, Key: prefix + "/lost/8", Offset: 7},
		Deleted:    {Kind: control.LogDeleted, Key: prefix + "/8"},
		NotRemoved: {Kind: control.LogOpened, Key: prefix + "/before/8", Offset: 7},
	} {
		if got := RemovalOf(r); got != want {
			t.Errorf("%s %s: got removal %d, want %d", r.Kind, r.Key, got, want)
		}
	}
}
