package engine

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

func entries(offsets ...geo.Offset) (all []entry.Entry) {
	for _, offset := range offsets {
		all = append(all, entry.Entry{Offset: offset, Time: 1, Kept: 2, Subject: []byte("s"), Body: fmt.Append(nil, offset)})
	}
	return all
}

func TestRequestsWorkWithAndWithoutACopy(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	for i, p := range []Placement{{Copies: 1, Broker: "b"}, {Copies: 2}, {Copies: Everywhere}} {
		for _, b := range c.running() {
			id := partID(fmt.Sprint("LOG", i, strings.ToUpper(b.name)))
			wantError(t, b.Do(c.ctx, Request{Part: id, Trim: 1}), ErrNoPart)
			must.NoError(t, b.Create(c.ctx, id, p, shard.Config{}))
			checkRequests(c, b, id)
			must.NoError(t, b.Remove(c.ctx, id))
			_, err := b.State(c.ctx, id)
			wantError(t, err, ErrNoPart)
		}
	}
}

func checkRequests(c *cluster, b *broker, id geo.CommitLog) {
	t := c.t
	appended := entries(1, 2, 3, 5)
	appended[1].Header = []byte{} // its digest differs from that of no header
	for _, step := range []struct {
		Request
		want error
	}{
		{Request{IfNext: 1, IfOpen: true, Append: appended}, nil},
		{Request{IfNext: 5, Append: entries(5)}, ErrConflict},
		{Request{Config: &shard.Config{Fenced: true}, Restore: entries(4), Delete: geo.Ranges{{First: 5, Last: 5}}, Trim: 2}, nil},
		{Request{IfOpen: true, Trim: 4}, ErrConflict},
		{Request{IfMetadata: map[string]string{"owner": ""}, Metadata: map[string]string{"owner": "one"}}, nil},
		{Request{IfMetadata: map[string]string{"owner": ""}, Metadata: map[string]string{"owner": "two"}}, ErrConflict},
		{Request{Skip: 10, Cursors: []byte("old")}, nil},
		{Request{IfNext: 11, Epoch: 100, Cursors: []byte("snapshot"), IsSnapshot: true}, nil},
		{Request{Cursors: []byte("change")}, nil},
	} {
		step.Part = id
		err := b.Do(c.ctx, step.Request)
		wantError(t, err, step.want)
		if err != nil && !strings.Contains(err.Error(), id.Stream()) {
			t.Errorf("the error %q does not name %s", err, id)
		}
	}

	state := must.Get(b.State(c.ctx, id))(t)
	got := fmt.Sprintf("%v %v %s %v %d", state.Config.Fenced, state.Metadata, state.Cursors, state.Extent.Range, state.Extent.Entries)
	if want := "true map[owner:one] [snapshot change] 2…99 3"; got != want {
		t.Fatalf("%s has the state %q at %s, want %q", id, got, b.name, want)
	}
	var stored []entry.Entry
	store := must.Get(c.brokers[state.Leader].Open(id))(t)
	must.NoError(t, store.Read(geo.Range{First: 2, Last: 4}, part.Canonical, func(e *entry.Entry) bool {
		stored = append(stored, e.Clone())
		return true
	}))
	if want := append(appended[1:3:3], entries(4)...); !reflect.DeepEqual(stored, want) {
		t.Fatalf("%s has the entries %+v, want %+v", id, stored, want)
	}
}

func TestIncompleteConfigIsRefused(t *testing.T) {
	_, err := Open(t.Context(), Config{Broker: "a", FS: vfstest.New(1)})
	wantError(t, err, ErrInvalid)
}

func TestInvalidRequestIsRefused(t *testing.T) {
	c := startCluster(t, "a")
	c.create(orders, Placement{Copies: 1})
	a := c.brokers["a"]
	megabyte := make([]byte, 1<<20)
	var huge []entry.Entry
	for i := range geo.Offset(100) {
		huge = append(huge, entry.Entry{Offset: i + 1, Subject: []byte("s"), Body: megabyte})
	}
	for name, r := range map[string]Request{
		"directory":          {Part: directoryID},
		"queue":              {Part: geo.CommitLog{Log: "ORDERS", Queue: -7, Origin: "east"}},
		"no expectation":     {Part: orders, Append: entries(1)},
		"before expectation": {Part: orders, IfNext: 2, Append: entries(1)},
		"repeated offset":    {Part: orders, IfNext: 1, Append: entries(1, 1)},
		"largest offset":     {Part: orders, IfNext: 1, Append: entries(math.MaxUint64)},
		"no subject":         {Part: orders, Restore: []entry.Entry{{Offset: 1}}},
		"size":               {Part: orders, IfNext: 1, Append: huge},
		"skip":               {Part: orders, Skip: shard.MaxOffset},
		"epoch":              {Part: orders, Epoch: math.MaxUint64},
		"reversed range":     {Part: orders, Delete: geo.Ranges{{First: 5, Last: 1}}},
		"metadata":           {Part: orders, Metadata: map[string]string{"k": "\xff"}},
		"history":            {Part: orders, Config: &shard.Config{History: -1}},
	} {
		t.Run(name, func(t *testing.T) { wantError(t, a.Do(c.ctx, r), ErrInvalid) })
	}
	wantError(t, a.Create(c.ctx, partID("NEW"), Placement{}, shard.Config{}), ErrInvalid)
	wantError(t, a.Create(c.ctx, partID("NEW"), Placement{Copies: 1, Broker: "x"}, shard.Config{}), ErrInvalid)
	wantError(t, a.SetBrokers(c.ctx, controlShard, []string{"a"}), ErrInvalid)
	wantError(t, a.Transfer(c.ctx, soloShard("a"), "a"), ErrInvalid)
}

func TestUnknownOutcomeDiffersFromNoEffect(t *testing.T) {
	c := startCluster(t, "a", "b")
	c.create(orders, Placement{Copies: 1, Broker: "b"})
	a := c.brokers["a"]
	r := Request{Part: orders, IfNext: 1, Append: entries(1)}
	c.brokers["b"].disk.CrashAfter(1)
	wantError(t, a.Do(c.ctx, r), ErrUnknown)
	c.kill("b")
	ctx, cancel := context.WithTimeout(c.ctx, 100*time.Millisecond)
	defer cancel()
	wantError(t, a.Do(ctx, r), ErrUnavailable)
}

// FuzzCall checks that whatever another broker sends is refused, or can be applied.
func FuzzCall(f *testing.F) {
	for _, r := range []Request{
		{IfNext: 4, Append: entries(4, 9), Restore: entries(2), Skip: 12, Epoch: 20, Delete: geo.Ranges{{First: 3, Last: 4}, {First: 1, Last: 3}}, Trim: 2},
		{Config: &shard.Config{History: 1}, Metadata: map[string]string{"k": "v"}, Cursors: []byte("c"), IsSnapshot: true},
	} {
		r.Part = orders
		for _, op := range []operation{opChange, opCreate, opRemove} {
			f.Add(call{Op: op, Request: r}.encode())
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var c call
		if c.decode(data) != nil || c.Request.validateChanges() != nil || c.Move.validate() != nil {
			return
		}
		solo := must.Get(shard.OpenSolo(shard.Options{Dir: soloDir, Logs: commitlog.Options{FS: vfstest.New(1)}}))(t)
		defer solo.Close()
		term := newTerm(&replica{Shard: solo.Shard, engine: new(Engine)}, solo.Writer())
		term.writer.Lock()
		must.NoError(t, term.decide(&call{Op: opCreate, Request: Request{Part: orders, Config: &shard.Config{}}}))
		must.NoError(t, term.decide(&call{Op: opChange, Request: Request{Part: orders, IfNext: 1, Append: entries(1, 3)}}))
		_ = term.decide(&c)
		term.writer.Unlock()
		must.NoError(t, solo.Process())
		must.NoError(t, solo.Checkpoint())
	})
}
