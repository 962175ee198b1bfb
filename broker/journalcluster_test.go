package broker

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
)

// journalInACluster writes one journal from three brokers while one of them restarts.
func journalInACluster(t *testing.T, brokers []*Broker) {
	opened := make([]*logstore.Journal, len(brokers))
	var all sync.WaitGroup
	for i, b := range brokers {
		all.Go(func() {
			var err error
			if opened[i], err = b.OpenJournal(deadline(t), "LEDGER"); err != nil {
				t.Error(err)
			}
		})
	}
	if all.Wait(); t.Failed() {
		t.FailNow()
	}
	const each = 50
	for i, j := range opened {
		all.Go(func() {
			for n := range each {
				await(t, func() bool {
					_, err := j.Put(deadline(t), fmt.Sprintf("%d of %d", n, i), fmt.Append(nil, i, n))
					if err != nil && !jsapi.Temporary(err) {
						t.Error(err)
					}
					return err == nil || t.Failed()
				})
			}
		})
	}
	if err := brokers[2].Restart(deadline(t)); err != nil {
		t.Error(err)
	}
	if all.Wait(); t.Failed() {
		t.FailNow()
	}
	for i, j := range opened {
		if got := contents(t, j, 0); len(got) != 3*each {
			t.Errorf("broker %d sees %d records: %s", i, len(got), strings.Join(got, "; "))
		}
		if _, err := j.Put(deadline(t), "0 of 0", []byte("other")); !errors.Is(err, logstore.ErrKeyExists) {
			t.Errorf("broker %d: %v", i, err)
		}
	}
	contested(t, opened)
}

// contested puts the same keys from all brokers concurrently. One wins, and the others get ErrTaken.
func contested(t *testing.T, opened []*logstore.Journal) {
	var all sync.WaitGroup
	for n := range 50 {
		var first atomic.Int32
		for i, j := range opened {
			all.Go(func() {
				if _, err := j.Put(deadline(t), fmt.Sprint("contested ", n), fmt.Append(nil, i)); err == nil {
					first.Add(1)
				} else if !errors.Is(err, logstore.ErrKeyExists) {
					t.Errorf("broker %d: %v", i, err)
				}
			})
		}
		if all.Wait(); first.Load() != 1 {
			t.Errorf("%d were first", first.Load())
		}
	}
}
