package groups

import (
	"testing"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
)

type noTails struct{}

func (noTails) TailOf(geo.CommitLog) *checkpoint.Tail { return nil }

// openStore starts a broker of us-east.
func openStore(t *testing.T) *logs.Store {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("a secret that only this test uses"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	records, err := logs.OpenRecords(t.Context(), b, "us-east", 1)
	if err != nil {
		t.Fatal(err)
	}
	return &logs.Store{Broker: b, Records: records, Tails: noTails{}, Window: 1 << 20}
}

func openLog(t *testing.T, store *logs.Store, name geo.LogName, topic geo.Topic) logs.Stored {
	t.Helper()
	id := geo.CommitLog{Log: name, Queue: geo.SoleQueue, Origin: "us-east"}
	log, err := store.Broker.OpenOrigin(t.Context(), logdef.LogConfig{ID: id, Topics: []geo.Topic{topic}})
	if err != nil {
		t.Fatal(err)
	}
	return store.Of(log)
}
