package node_test

import (
	"crypto/rand"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// limitFileSize makes this process's writes fail beyond size bytes per file, like a failing disk. The returned function
// lifts the limit.
func limitFileSize(t *testing.T, size uint64) (free func()) {
	t.Helper()
	signal.Ignore(syscall.SIGXFSZ)
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	free = func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
			t.Error(err)
		}
		signal.Reset(syscall.SIGXFSZ)
	}
	t.Cleanup(free)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: size, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	return free
}

// A broker whose engine rejects writes is restarted. Its workers restart, publishes resume after the last acknowledged
// offset, and links resume in both directions.
func TestBrokerRestartsAfterWriteFailure(t *testing.T) {
	if parallel.Isolate(t) {
		return
	}
	w := newDeployment(t, nil, "us-east", "eu-west")
	nc, err := testkit.Connect(w.nodes["us-east"].NATS(), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(500*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	server := w.nodes["us-east"].Broker().ServerID()
	free := limitFileSize(t, 4<<20)
	acked := uint64(0)
	for acked < 100 {
		large := make([]byte, 100<<10)
		rand.Read(large) // the storage may compress it
		ack, err := js.Publish(t.Context(), "orders.large", large, jetstream.WithRetryAttempts(0))
		if err != nil {
			break
		}
		acked = ack.Sequence
	}
	free()
	if acked == 0 || acked == 100 {
		t.Fatalf("the disk failed after %d messages", acked)
	}
	next := w.awaitAccepted(js)
	restarted := w.nodes["us-east"].Broker().ServerID() != server
	if next <= acked || restarted { // the storage engine opens its files again by itself
		t.Fatalf("%d messages were acknowledged, the next one is at %d", acked, next)
	}
	w.holds("eu-west", "ORDERS@us-east", next)
	compare(t, w, "ORDERS@us-east", next)
	if err := w.nodes["us-east"].Backend().Ready(); err != nil {
		t.Errorf("the node is not ready: %v", err)
	}
	if l := w.log("us-east"); l.State != api.LogOpen || l.Entries != uint64(l.Last) {
		t.Errorf("the log is %+v", l)
	}
}

// A log that was never open has no tail to lose, even if its first recovery was interrupted while it waited for another
// region.
func TestInterruptedFirstRecoveryStartsNoEpoch(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.stop("us-east")
	w.stop("eu-west")
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		w.cfgs[region].Data += "-new"
	}
	w.start("us-east") // waits for eu-west
	first := w.nodes["us-east"]
	w.awaitRecovering("us-east")
	<-time.After(600 * time.Millisecond) // two checkpoint intervals
	w.stop("us-east")
	select {
	case <-first.Ready():
		t.Fatal("it did not wait")
	default:
	}
	w.start("us-east")
	w.start("eu-west")
	w.await("us-east")
	if l := w.log("us-east"); len(l.Epochs) != 1 || l.Last != 0 {
		t.Errorf("a log that never had an entry begins with epochs %s and ends at %d", l.Epochs, l.Last)
	}
}
