package groups

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// withHoles returns progress in which every tenth offset is pending.
func withHoles(holes int) group.Progress {
	p := upTo(0, 0, "us-east")
	for first := geo.Offset(1); len(p.Done) <= holes; first += 10 {
		p.Done = append(p.Done, geo.Range{First: first, Last: first + 8})
	}
	return p
}

// acking returns progress that closes count holes of withHoles, beginning with the hole from.
func acking(from, count int) group.Progress {
	p := upTo(0, 0, "us-east")
	for hole := from; hole < from+count; hole++ {
		p.Done = append(p.Done, geo.Range{First: geo.Offset(10 * hole), Last: geo.Offset(10 * hole)})
	}
	return p
}

func billingIn(pos *Positions) Share { return pos.Share(billing, group.Start{Life: 1}, "us-east") }

func wantSamePosition(t *testing.T, got, want *Positions) {
	t.Helper()
	if a, b := billingIn(got).Done, billingIn(want).Done; !slices.Equal(a, b) {
		t.Errorf("%s has %d offsets in %d ranges, want %d in %d", got.self, geo.Ranges(a).Len(), len(a), geo.Ranges(b).Len(), len(b))
	}
}

func TestLongPositionIsSentInPagesAndThenAsChanges(t *testing.T) {
	us, eu := NewPositions("us-east"), NewPositions("eu-west")
	p := withHoles(200_000)
	us.AddProgress(billing, p.Take("eu-west"))
	updates, cursor := us.Update(Cursor{}, false)
	for i, update := range updates {
		if len(update) > 2*maxUpdateBytes || billingIn(eu).Turn.Region != "us-east" {
			t.Fatalf("update %d of %d has %d bytes, and follows the assignment %v", i+1, len(updates), len(update), billingIn(eu).Turn)
		}
		eu.Handle(update)
	}
	wantSamePosition(t, eu, us)

	us.AddProgress(billing, acking(150_000, 10))
	updates, _ = us.Update(cursor, false)
	if len(updates) != 1 || len(updates[0]) > 500 {
		t.Fatalf("10 acknowledgements take %d updates, the first of %d bytes", len(updates), len(updates[0]))
	}
	eu.Handle(updates[0])
	wantSamePosition(t, eu, us)
	if requests := eu.resendRequests(); len(requests) > 0 || billingIn(eu).Turn.Region != "eu-west" {
		t.Errorf("eu-west requests %s, and has the assignment %v", requests, billingIn(eu).Turn)
	}
}

func TestResetPositionIsSentWhole(t *testing.T) {
	us, eu := NewPositions("us-east"), NewPositions("eu-west")
	var cursor Cursor
	p := withHoles(1000)
	for ; p.Life <= 2; p.Life++ {
		us.AddProgress(billing, p)
		syncTo(t, us, eu, &cursor, false)
	}
	wantSamePosition(t, eu, us)
}

// Only one node of a cluster confirms an update.
func TestMissedChangeIsRequested(t *testing.T) {
	us, eu := NewPositions("us-east"), NewPositions("eu-west")
	var cursor Cursor
	us.AddProgress(billing, withHoles(10_000))
	syncTo(t, us, eu, &cursor, false)
	us.AddProgress(billing, acking(5000, 10))
	_, cursor = us.Update(cursor, false)
	us.AddProgress(billing, acking(6000, 10))
	syncTo(t, us, eu, &cursor, false)
	if !eu.requestIfIncomplete(billing) || !billingIn(us).Done.Covers(billingIn(eu).Done) {
		t.Fatal("the position in eu-west is not a known lower bound")
	}
	for _, request := range eu.resendRequests() {
		us.Handle(request)
	}
	syncTo(t, us, eu, &cursor, false)
	wantSamePosition(t, eu, us)
}

// lossyNode counts the requests for whole positions, and delivers none.
type lossyNode struct {
	Node
	requests atomic.Int64
}

func (n *lossyNode) SendUpdate(_ context.Context, to geo.Region, update []byte) ([]byte, error) {
	if bytes.Contains(update, []byte(`"lacks"`)) {
		n.requests.Add(1)
		return nil, context.DeadlineExceeded
	}
	return encode(Update{From: to}), nil
}

func TestRequestIsRepeatedUntilThePositionIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		us, eu := NewPositions("us-east"), NewPositions("eu-west")
		us.AddProgress(billing, withHoles(10_000))
		updates, cursor := us.Update(Cursor{}, false)
		us.AddProgress(billing, acking(6000, 10))
		syncTo(t, us, eu, &cursor, false)

		node := &lossyNode{}
		cfg := &configs.Config{Region: "eu-west", Regions: []geo.Region{"us-east", "eu-west"}}
		shared := &service.Shared{Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: logs.StandaloneRole{}}
		go newPositionSync(shared, eu, node).requestMissing(t.Context())
		expect := func(after time.Duration, want int64, situation string) {
			time.Sleep(after)
			if got := node.requests.Swap(0); got != want {
				t.Errorf("%s: %d requests, want %d", situation, got, want)
			}
		}
		expect(relayInterval+resendInterval, 2, "on a quiet part")
		eu.requestIfIncomplete(billing)
		expect(time.Second, 1, "before the region takes over")
		for _, update := range updates {
			eu.Handle(update)
		}
		expect(time.Hour, 0, "with the whole position")
	})
}

// The sender has delivered the position to an earlier process of the receiver.
func TestStartingNodeReceivesALongPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := func(pos *Positions, node Node) {
			cfg := &configs.Config{Region: pos.self, Regions: []geo.Region{"us-east", "eu-west"}, Data: t.TempDir()}
			shared := &service.Shared{Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: logs.StandaloneRole{}}
			go newPositionSync(shared, pos, node).run(t.Context())
			time.Sleep(2 * relayInterval)
		}
		us, eu := NewPositions("us-east"), NewPositions("eu-west")
		us.AddProgress(billing, withHoles(10_000))
		toEU := &recordingNode{to: NewPositions("eu-west")}
		run(us, toEU)
		synctest.Wait()
		toEU.to = eu
		run(eu, recordingNode{to: us})
		wantSamePosition(t, eu, us)
	})
}

func TestJournalHasOnlyTheChangesOfALongPosition(t *testing.T) {
	file := filepath.Join(t.TempDir(), File)
	pos, again := NewPositions("us-east"), NewPositions("us-east")
	pos.Define(definition("BILLING", 1))
	pos.AddProgress(billing, withHoles(20_000))
	must.NoError(t, pos.Save(file))
	for i := range 3 {
		pos.AddProgress(billing, acking(15_000+100*i, 10))
		must.NoError(t, pos.Save(file))
	}
	journal, err := os.ReadFile(journalOf(file))
	if err != nil || len(journal) > 2000 {
		t.Errorf("the journal has %d bytes, %v", len(journal), err)
	}
	must.NoError(t, again.Load(file))
	wantSamePosition(t, again, pos)
}

func TestLongAdoptedPositionFitsIntoItsRecord(t *testing.T) {
	whole := adoptedPosition{billing, withHoles(100_000)}
	r := control.Record{Kind: control.GroupAdopted, Key: "key", Region: "us-east", Text: "text"}
	must.NoError(t, whole.putInto(&r))
	var recorded adoptedPosition
	must.NoError(t, json.Unmarshal([]byte(r.Payload), &recorded))
	if len(recorded.Done) < maxShareRanges || !whole.Done.Covers(recorded.Done) {
		t.Errorf("the record has %d ranges", len(recorded.Done))
	}
}

// BenchmarkPositionUpdate measures an update that closes 100 holes and opens 100, from the sender's merge to that of the receiver.
func BenchmarkPositionUpdate(b *testing.B) {
	for _, holes := range []int{10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprintf("holes=%d", holes), func(b *testing.B) {
			us, eu := NewPositions("us-east"), NewPositions("eu-west")
			var cursor Cursor
			send := func(p group.Progress) (bytes int) {
				us.AddProgress(billing, p)
				var updates [][]byte
				updates, cursor = us.Update(cursor, false)
				for _, update := range updates {
					bytes += len(update)
					eu.Handle(update)
				}
				return bytes
			}
			began := time.Now()
			whole := send(withHoles(holes))
			took := time.Since(began)
			bytes, n := 0, 0
			for b.Loop() {
				p := acking(holes/2+100*n, 100)
				next := geo.Offset(10*(holes+1+100*n) + 1)
				for first := next; first < next+1000; first += 10 {
					p.Done = append(p.Done, geo.Range{First: first, Last: first + 8})
				}
				bytes += send(p)
				n++
			}
			b.ReportMetric(float64(bytes)/float64(n), "sent-B/op")
			b.ReportMetric(float64(whole), "whole-B")
			b.ReportMetric(float64(took.Milliseconds()), "whole-ms")
		})
	}
}
