package replication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/confirm"
	"geomq/geo/entry"
	"geomq/mirror"
)

// ends is a Querier that reports each region's last offset. Regions that are not listed are unreachable.
type ends struct {
	mu    sync.Mutex // guards the fields below
	of    map[geo.Region]geo.Offset
	asked int
}

func (e *ends) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	time.Sleep(10 * time.Millisecond)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.asked++
	last, ok := e.of[to]
	if !ok {
		return nil, errors.New("no responders")
	}
	epochs := geo.Epochs{{Number: 1, First: 1}}
	return json.Marshal(mirror.HolderState{Region: to, Exists: true, Ready: true, Extent: geo.Extent{First: 1, Last: last, Epochs: epochs}})
}

func (e *ends) set(region geo.Region, last geo.Offset) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.of[region] = last
}

func newTest(t *testing.T, of map[geo.Region]geo.Offset) (*confirmer, *ends) {
	asker := &ends{of: of}
	c := newConfirmer(t.Context(), ConfirmConfig{
		Region: "us-east", Querier: asker,
		Regions: func(id geo.CommitLog) ([]geo.Region, bool) {
			return []geo.Region{"us-east", "eu-west", "ap-south"}, id.Log == "ORDERS"
		},
		Lookup: func(context.Context, geo.CommitLog) (EntryReader, error) { return emptyEntries{}, nil },
	})
	t.Cleanup(c.group.Wait) // as Run does
	return c, asker
}

type emptyEntries struct{}

func (emptyEntries) Entry(_ context.Context, o geo.Offset) (entry.Entry, error) {
	return entry.Entry{Offset: o}, nil
}

func (c *confirmer) answer(stream string, request []byte) confirm.Answer {
	reply := make(chan confirm.Answer, 1)
	c.handle(stream, request, func(a confirm.Answer) { reply <- a })
	return <-reply
}

func wantStates(t *testing.T, a confirm.Answer, confirmed bool, states ...confirm.State) {
	t.Helper()
	got := []confirm.State{}
	for _, h := range a.Regions {
		got = append(got, h.State)
	}
	if a.Confirmed != confirmed || fmt.Sprint(got) != fmt.Sprint(states) {
		t.Errorf("%+v, want %v, %v", a, confirmed, states)
	}
}

// The reply is sent when enough regions have the message, or when the client's timeout expires.
func TestConfirmWaitsForEnoughRegions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, others := newTest(t, map[geo.Region]geo.Offset{"eu-west": 7})
		began := time.Now()
		wantStates(t, c.answer("ORDERS@us-east", []byte("7")), true, confirm.Held, confirm.Silent)
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("it took %s", took)
		}
		two := []byte(`{"offset": 8, "regions": 2, "timeout": "3s"}`)
		wantStates(t, c.answer("ORDERS@us-east", two), false, confirm.Behind, confirm.Silent)
		time.AfterFunc(time.Second, func() {
			others.set("eu-west", 8)
			others.set("ap-south", 9)
		})
		wantStates(t, c.answer("ORDERS@us-east", two), true, confirm.Held, confirm.Held)
		for _, stream := range []string{"BILLS@us-east", "GEOMQ@us-east", "?"} {
			if a := c.answer(stream, []byte("1")); a.Error == "" || a.Mistaken {
				t.Errorf("%s: %+v", stream, a)
			}
		}
		if a := c.answer("ORDERS@us-east", []byte(`{"offset":1,"regions":9}`)); a.Error == "" || !a.Mistaken {
			t.Errorf("request for too many regions: %+v", a)
		}
	})
}

// The region may have lost its disk since.
func TestStaleReplyDoesNotConfirm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, others := newTest(t, map[geo.Region]geo.Offset{"eu-west": 7, "ap-south": 1})
		if a := c.answer("ORDERS@us-east", []byte("7")); !a.Confirmed {
			t.Errorf("%+v", a)
		}
		time.Sleep(2 * replyTTL) // polling has stopped
		others.set("eu-west", 0)
		wantStates(t, c.answer("ORDERS@us-east", []byte("7")), false, confirm.Behind, confirm.Behind)
	})
}

func TestWaitingClientsShareOneQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, others := newTest(t, map[geo.Region]geo.Offset{"eu-west": 1000, "ap-south": 1000})
		var clients sync.WaitGroup
		for i := range 1000 {
			clients.Go(func() {
				if a := c.answer("ORDERS@us-east", fmt.Append(nil, i+1)); !a.Confirmed {
					t.Errorf("%+v", a)
				}
			})
		}
		clients.Wait()
		others.mu.Lock() // a query may still be in flight
		defer others.mu.Unlock()
		if others.asked > 10 {
			t.Errorf("regions were queried %d times", others.asked)
		}
	})
}
