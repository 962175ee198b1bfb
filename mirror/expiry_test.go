package mirror

import (
	"context"
	"slices"
	"testing"

	"geomq/geo"
)

func TestExpiredDeletionsAreSkipped(t *testing.T) {
	first := geo.Deletion{Number: 5, Offsets: []geo.Offset{7, 9}, Digests: [][16]byte{{1}, {2}}}
	extent := geo.Extent{First: 2001, Last: 2000, Epochs: geo.FirstEpochs()}
	want := []uint64{5}
	hello := &Hello{MinVersion: Version, MaxVersion: Version, Log: ordersLog.Stream(), Credit: 1 << 20, Deletions: 2, SkipsExpired: true}
	var sent, listed []uint64
	for _, action := range new(Source).open(hello, Held{Exists: true, Extent: extent, LastDeletion: 5, Deletions: []geo.Deletion{first}}) {
		send, _ := action.(Send)
		if note, ok := send.Message.(*DeletionNote); ok && note.Deletion.Validate() == nil && note.Deletion.Offsets[0] == 7 {
			sent = append(sent, note.Deletion.Number)
		}
	}
	notes, err := encodedDeletions(t.Context(), fixedDeletions{page: []geo.Deletion{first}}, 2)
	if err != nil {
		t.Fatal(err)
	}
	for _, note := range notes {
		m, err := Decode(note)
		if err != nil {
			t.Fatal(err)
		}
		listed = append(listed, m.(*DeletionNote).Deletion.Number)
	}
	if !slices.Equal(sent, want) || !slices.Equal(listed, want) {
		t.Errorf("sent %v and listed %v, want %v", sent, listed, want)
	}
}

type fixedDeletions struct {
	HeldLog
	page []geo.Deletion
}

func (f fixedDeletions) Deletions(context.Context, uint64) ([]geo.Deletion, error) {
	return f.page, nil
}
