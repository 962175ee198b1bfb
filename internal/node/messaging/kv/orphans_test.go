package kv

import (
	"testing"

	"geomq/geo/entry"
)

func TestOrphanIsErasedAfterAPurgeOfItsKey(t *testing.T) {
	purge := []byte(entry.HeaderStart + "KV-Operation: PURGE\r\nNats-Rollup: sub\r\n\r\n")
	for name, c := range map[string]struct {
		revisions    []entry.Entry
		closed, want bool
	}{
		"later purge":                  {revisions: []entry.Entry{{Offset: 9, Header: purge}}, want: true},
		"earlier purge":                {revisions: []entry.Entry{{Offset: 4, Header: purge}, {Offset: 9}}, closed: true},
		"open behind a full history":   {revisions: []entry.Entry{{Offset: 8}, {Offset: 9}}},
		"closed behind a full history": {revisions: []entry.Entry{{Offset: 8}, {Offset: 9}}, closed: true, want: true},
	} {
		if got := (orphan{revision: 5, closed: c.closed}).mustBeErased(c.revisions, 2); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
