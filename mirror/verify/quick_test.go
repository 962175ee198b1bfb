package verify

import (
	"context"
	"testing"

	"geomq/geo"
)

// sealedHolder answers quick requests from the entries as they were sealed.
type sealedHolder struct {
	*memory
	sealed *memory
}

func (h sealedHolder) QuickDigests(ctx context.Context, log geo.CommitLog, r geo.Range, yield func(Stretch) error) error {
	return h.sealed.Digests(ctx, log, r, geo.BlockSize, yield)
}

func TestQuickReadsOnlyDifferingAndSuspectBlocks(t *testing.T) {
	good := listed(3 * geo.BlockSize)
	bad := changed(good, 1500)
	origin := sealedHolder{holder("us-east", good), holder("us-east", good)}
	corrupt := sealedHolder{holder("eu-west", bad), holder("eu-west", good)}
	for name, c := range map[string]struct {
		replica Holder
		suspect geo.Ranges
		first   geo.Offset // 0 if no difference is found
	}{
		"corrupt after sealing": {corrupt, nil, 0},
		"known to be corrupt":   {corrupt, geo.Ranges{geo.Block(1).Range()}, 1500},
		"different seal":        {sealedHolder{holder("eu-west", bad), holder("eu-west", bad)}, nil, 1500},
		"no stored seals":       {holder("eu-west", bad), nil, 1500},
	} {
		report, err := Quick(t.Context(), orders, []Holder{origin, c.replica}, c.suspect, nil)
		var first geo.Offset
		if len(report.Differences) > 0 {
			first = report.Differences[0].First
		}
		if err != nil || first != c.first || (report.Outcome == Clean) != (c.first == 0) {
			t.Errorf("%s: %v, %v", name, report, err)
		}
	}
}
