package broker

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/geo"
)

func TestStoreLookupMatchesAPI(t *testing.T) {
	skipOnEngine(t, "streams for logs")
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1)
	same := func(when string) {
		t.Helper()
		asked, err := b.api.StreamInfo(deadline(t), orders.Stream())
		if err != nil {
			t.Fatal(err)
		}
		seen := b.api.LocalInfo(deadline(t), orders.Stream())
		if !reflect.DeepEqual(streams.Extent(seen), streams.Extent(asked)) || !reflect.DeepEqual(seen.Config.Subjects, asked.Config.Subjects) {
			t.Errorf("%s: local info is %+v, want %+v", when, streams.Extent(seen), streams.Extent(asked))
		}
	}
	same("empty,")
	appendAll(t, l, storage.AppenderConfig{}, makeEntries(1, 300))
	same("with entries")
	if err := l.SetEpochs(deadline(t), geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 300, First: 1301}}); err != nil {
		t.Fatal(err)
	}
	same("with another epoch")
	if err := errors.Join(l.Trim(deadline(t), 100), l.DeleteEntries(deadline(t), []geo.Offset{150, 300})); err != nil {
		t.Fatal(err)
	}
	same("trimmed,")
	if err := l.Trim(deadline(t), 301); err != nil {
		t.Fatal(err)
	}
	same("emptied,")
	if err := b.Remove(deadline(t), orders); err != nil {
		t.Fatal(err)
	}
	if e, err := l.Extent(deadline(t)); !errors.Is(err, ErrNoLog) {
		t.Errorf("removed, it is %+v, %v", e, err)
	}
	l = openReplica(t, b, 1)
	b.Close()
	if e, err := l.Extent(t.Context()); err == nil {
		t.Errorf("a closed broker returned %+v", e)
	}
}

// On a full disk, the server applies a configuration that its store could not write.
func TestUnpersistedChangeIsVisible(t *testing.T) {
	skipOnEngine(t, "configuration files")
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	l := openOrigin(t, b)
	unwritable(t, cfg.Data)
	if _, err := l.Fence(deadline(t)); err == nil {
		t.Fatal("the fence was written")
	}
	asked, err := b.api.StreamInfo(deadline(t), orders.Stream())
	if err != nil || !streams.IsFenced(&asked.Config) {
		t.Fatalf("the server has %+v, %v", asked, err)
	}
	if fenced, err := l.Fenced(deadline(t)); err != nil || !fenced {
		t.Errorf("the log is fenced: %t, %v", fenced, err)
	}
	if held, err := b.CommitLogs(deadline(t)); err != nil || len(held) != 1 || !held[0].Fenced {
		t.Errorf("listed as %+v, %v", held, err)
	}
}

// The retry must write the change although the server has already applied it.
func TestUnpersistedChangeIsWrittenOnRetry(t *testing.T) {
	skipOnEngine(t, "configuration files")
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1)
	repair := unwritable(t, cfg.Data)
	epochs := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 0, First: 1301}}
	for try := range 2 {
		if err := l.SetEpochs(deadline(t), epochs); err == nil {
			t.Fatalf("attempt %d stored the epochs", try+1)
		}
	}
	repair()
	if err := l.SetEpochs(deadline(t), epochs); err != nil {
		t.Fatal(err)
	}
	if e, err := l.Extent(deadline(t)); err != nil || !reflect.DeepEqual(e.Epochs, epochs) {
		t.Errorf("written are %s, %v", e.Epochs, err)
	}
}

// unwritable prevents the server from writing the configuration of orders.
func unwritable(t *testing.T, data string) (repair func()) {
	file := filepath.Join(datadir.Stream(data, orders.Stream()), server.JetStreamMetaFile)
	if err := errors.Join(os.Remove(file), os.MkdirAll(filepath.Join(file, "in the way"), 0o700)); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.RemoveAll(file); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSealsAreFoundInTheStore(t *testing.T) {
	skipOnEngine(t, "streams for logs")
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1)
	stream := storage.SealStream(orders)
	if b.api.Store(stream) != nil {
		t.Error("the seal stream exists before the first seal")
	}
	if err := l.PutSeal(deadline(t), sealOf(0)); err != nil {
		t.Fatal(err)
	}
	if found, sure := b.api.LastFor(deadline(t), stream, storage.SealSubject("", 1)); found != nil || !sure {
		t.Errorf("without that seal: %v, %t", found, sure)
	}
	found, sure := b.api.LastFor(deadline(t), stream, "geomq.seal.*")
	if !sure || found == nil || found.Subject != storage.SealSubject("", 0) || found.Sequence != 1 {
		t.Errorf("with one: %+v, %t", found, sure)
	}
	if _, sure := b.api.LastFor(deadline(t), "MISSING", storage.SealSubject("", 0)); sure {
		t.Error("LastFor is sure about a stream that does not exist")
	}
}
