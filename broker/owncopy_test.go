package broker

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/blocks"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/geo"
	"geomq/internal/testkit"
)

// A block in the middle of one broker's copy is corrupt. JetStream continues with a hole and reports the copy as
// current. Rebuilding it restores all entries.
func TestRenewOwnCopyRepairsHole(t *testing.T) {
	skipOnEngine(t, "copies that must be rebuilt to be repaired")
	t.Parallel()
	brokers := openCluster(t)
	l, err := brokers[0].OpenOrigin(deadline(t), streams.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3})
	if err != nil {
		t.Fatal(err)
	}
	js, err := connect(t, brokers[0]).JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	const entries = 25 // three blocks
	for range entries {
		await(t, func() bool { _, err = js.Publish("orders.a", make([]byte, 900_000)); return err == nil })
	}
	leader, err := l.Leader(deadline(t))
	if err != nil {
		t.Fatal(err)
	}
	at := 1
	if leader == brokers[at].Name() {
		at = 2
	}
	holds := func(n uint64) func() bool {
		return func() bool {
			copies, err := brokers[at].OwnCopies()
			have := copies[orders].Extent
			return err == nil && have.Last == entries && have.Entries == n
		}
	}
	await(t, holds(entries))

	cfg := brokers[at].cfg
	brokers[at].Close()
	flipMiddle(t, filepath.Join(cfg.Data, "jetstream", datadir.AppAccount, "streams", orders.Stream(), "msgs", "1.blk"))
	if _, err := blocks.RecoverIndexes(cfg.Data, "", slog.New(slog.DiscardHandler)); err != nil { // as a node does after a crash
		t.Fatal(err)
	}
	if brokers[at], err = Open(deadline(t), cfg); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { return !holds(entries)() && !errors.Is(brokers[at].engine.Failing(), embedded.ErrEngine) })

	await(t, func() bool { return brokers[at].RenewOwnCopy(orders) == nil })
	if err := brokers[at].Restart(deadline(t)); err != nil {
		t.Fatal(err)
	}
	await(t, holds(entries))
}

func flipMiddle(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text[len(text)/2] ^= 0x10
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}
