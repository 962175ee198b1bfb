package mirror

import (
	"context"
	"slices"
	"testing"

	"geomq/geo"
)

// A sink or a query of an older release is given consecutive numbers. A current one skips the expired deletions.
func TestExpiredDeletionsAreSkippedOrReplaced(t *testing.T) {
	first := geo.Deletion{Number: 5, Offsets: []geo.Offset{7, 9}, Digests: [][16]byte{{1}, {2}}}
	extent := geo.Extent{First: 2001, Last: 2000, Epochs: geo.FirstEpochs()}
	for skips, want := range map[bool][]uint64{true: {5}, false: {3, 4, 5}} {
		hello := &Hello{MinVersion: MinVersion, MaxVersion: MaxVersion, Log: ordersLog.Stream(), Credit: 1 << 20, Deletions: 2, SkipsExpired: skips}
		var sent, listed []uint64
		for _, action := range new(Source).open(hello, Held{Exists: true, Extent: extent, LastDeletion: 5, Deletions: []geo.Deletion{first}}) {
			send, _ := action.(Send)
			if note, ok := send.Message.(*DeletionNote); ok && note.Deletion.Validate() == nil && note.Deletion.Offsets[0] == 7 {
				sent = append(sent, note.Deletion.Number)
			}
		}
		notes, err := encodedDeletions(t.Context(), fixedDeletions{page: []geo.Deletion{first}}, 2, skips)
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
			t.Errorf("skips = %v: sent %v and listed %v, want %v", skips, sent, listed, want)
		}
	}
}

type fixedDeletions struct {
	HeldLog
	page []geo.Deletion
}

func (f fixedDeletions) Deletions(context.Context, uint64) ([]geo.Deletion, error) {
	return f.page, nil
}
