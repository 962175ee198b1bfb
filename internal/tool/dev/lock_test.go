package dev

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker/server/datadir"
)

// A killed process may hold the lock for a moment.
func TestLockWaitsForKilledProcess(t *testing.T) {
	dir := t.TempDir()
	before, err := datadir.Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(300*time.Millisecond, func() { before.Close() })
	o := Options{Data: dir}
	lock, err := o.acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lock.Close()
}

// The error names the directory, and comes only after the timeout.
func TestLockFailsIfDirectoryStaysInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		other, err := datadir.Lock(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		o := Options{Data: dir}
		began := time.Now()
		var used *datadir.DataInUseError
		if _, err := o.acquire(t.Context()); !errors.As(err, &used) || used.Folder != dir {
			t.Errorf("%v", err)
		}
		if took := time.Since(began); took < lockTimeout {
			t.Errorf("gave up after %s", took)
		}
	})
}
