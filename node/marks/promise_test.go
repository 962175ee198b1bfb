package marks

import (
	"path/filepath"
	"testing"
)

// A ceiling from other nodes is permanent, says nothing about what was acknowledged, and loses its Told flag once the
// log is open.
func TestAPromiseByTheWordOfOthers(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "notes")
	n := openNotes(t, folder)
	must(t, n.Promise(orders, 500_000))
	must(t, n.Promise(orders, 400_000))
	n = openNotes(t, folder)
	wantNote(t, n, orders, 0, 500_000)
	if note, _ := n.Note(orders); !note.Told {
		t.Error("a ceiling from other nodes is not flagged as such")
	}
	must(t, n.Seen(orders, 20, 0))
	wantNote(t, n, orders, 20, 500_000)
	if note, _ := openNotes(t, folder).Note(orders); note.Told {
		t.Error("an open log has no checkpoint of its own")
	}
	must(t, n.Promise(orders, 600_000))
	wantNote(t, n, orders, 20, 600_000)
	if note, _ := n.Note(orders); note.Told {
		t.Error("the checkpoint of acknowledged offsets was forgotten")
	}
}
