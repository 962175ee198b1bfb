package blockfile

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/private"
	"geomq/internal/testkit/must"
)

// serverConsumerState returns the file in which the server stores a consumer with pending and redelivered entries.
func serverConsumerState(t *testing.T) []byte {
	state := &server.ConsumerState{
		Delivered: server.SequencePair{Consumer: 6, Stream: 5}, AckFloor: server.SequencePair{Consumer: 1, Stream: 1},
		Pending:     map[uint64]*server.Pending{2: {Sequence: 6, Timestamp: time.Now().UnixNano()}},
		Redelivered: map[uint64]uint64{2: 1},
	}
	s, _ := startStream(t, t.TempDir(), jetstream.NoCompression)
	store := must.Get(private.StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream))(t)
	consumer := must.Get(store.ConsumerStore("c", time.Now(), &server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit}))(t)
	must.NoError(t, consumer.Update(state))
	return must.Get(consumer.EncodedState())(t)
}

func TestServerConsumerStateFormat(t *testing.T) {
	data := serverConsumerState(t)
	if !ValidConsumerState(data) {
		t.Errorf("the server's file %v is not valid", data)
	}
	for size := range data {
		if ValidConsumerState(data[:size]) {
			t.Errorf("the first %d bytes of %v are valid", size, data)
		}
	}
}

func TestCorruptConsumerStateIsEmptied(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, ResetCorrupt(dir, "absent"))
	file := filepath.Join(dir, "obs", "c", "o.dat")
	must.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	for _, c := range []struct {
		data []byte
		kept bool
	}{
		{[]byte{22}, false},
		{[]byte{22, 2, 0, 5, 0, 3, 0, 0}, false},
		{[]byte{22, 2, 0, 0, 0, 0, 255, 255, 255, 255, 255, 255, 255, 255, 127, 0}, false},
		{[]byte{22, 2, 0, 3, 0, 5, 0, 0}, true},
		{[]byte{22, 3, 0}, true},
	} {
		must.NoError(t, os.WriteFile(file, c.data, 0o600))
		must.NoError(t, ResetCorrupt(dir, "c"))
		if kept := len(must.Get(os.ReadFile(file))(t)) > 0; kept != c.kept {
			t.Errorf("%v: kept is %t", c.data, kept)
		}
	}
}
