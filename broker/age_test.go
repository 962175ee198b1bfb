package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// It covers a replica and a restored origin.
func TestAppendPreservesAgeAndHeaders(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	t.Run("replica", func(t *testing.T) { checkAgesPreserved(t, openReplica(t, b, 1)) })
	for _, id := range []geo.CommitLog{{Log: "SOLE", Queue: geo.SoleQueue, Origin: "us-east"}, {Log: "MANY", Queue: 0, Origin: "us-east"}} {
		t.Run("origin "+id.Stream(), func(t *testing.T) {
			cfg := logdef.LogConfig{ID: id, Topics: []geo.Topic{geo.Topic(id.Log) + ".>"}, Fenced: true, MaxMsgSize: 1000, MaxAge: 24 * time.Hour}
			if id.Queue == 0 {
				cfg.Spread = geo.Spread{Queues: 2, Key: 2}
			}
			l, err := b.OpenOrigin(deadline(t), cfg)
			if err == nil {
				err = l.BeginRestore(deadline(t), 5)
			}
			if err != nil {
				t.Fatal(err)
			}
			checkAgesPreserved(t, l)
		})
	}
}

// checkAgesPreserved appends entries of several ages to an empty log, and republishes the stored messages with their
// headers.
func checkAgesPreserved(t *testing.T, l *CommitLog) {
	t.Helper()
	now := time.Now()
	ages := []time.Duration{3 * time.Hour, 2 * time.Hour, 4 * time.Hour, 0, -time.Hour}
	kept := []time.Duration{3 * time.Hour, 2 * time.Hour, 2 * time.Hour, 0, 0} // timestamps never decrease or exceed the clock
	entries := makeEntries(1, geo.Offset(len(ages)))
	for i := range entries {
		entries[i].Header = []byte("NATS/1.0\r\nNats-Msg-Id: same\r\nNats-Expected-Last-Sequence: 77\r\nNats-TTL: 5s\r\n\r\n")
		entries[i].Subject = []byte("a.b.c.d.e.f.g.h")
		if ages[i] != 0 {
			entries[i].Kept = now.Add(-ages[i]).UnixNano()
		}
	}
	appendAll(t, l, logstore.AppenderConfig{}, entries)
	target := geo.CommitLog{Log: "NEXT-" + l.id.Log, Queue: geo.SoleQueue, Origin: geo.Region(l.broker.cfg.Cluster)}
	if _, err := l.broker.OpenOrigin(deadline(t), logdef.LogConfig{ID: target, Topics: []geo.Topic{geo.Topic("next."+l.id.Log) + ".>"}, Replicas: l.broker.cfg.Brokers}); err != nil {
		t.Fatal(err)
	}
	client := connect(t, l.broker)
	js, err := client.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	isCanonical := l.role == logdef.Origin // clients read what the producer has sent, with the origin's time
	for i := range entries {
		response := apiResponse[server.JSApiMsgGetResponse](t, client, jsapi.GetEndpoint+l.id.Stream(), fmt.Sprintf(`{"seq":%d}`, i+1))
		stored := response.Message.Time
		if isCanonical {
			stored = time.Unix(0, must.Get(l.Entry(deadline(t), geo.Offset(i+1)))(t).Kept)
		}
		if off := stored.Sub(now.Add(-kept[i])); off < 0 || off > time.Minute {
			t.Errorf("entry %d of age %s has a timestamp that is %s too new", i+1, ages[i], off)
		}
		if isCanonical {
			continue
		}
		header, err := nats.DecodeHeadersMsg(response.Message.Header)
		if err != nil || header.Get("Gq-Nats-Msg-Id") != "same" {
			t.Errorf("entry %d has %q, %v", i+1, response.Message.Header, err)
		}
		ack, err := js.PublishMsg(&nats.Msg{Subject: "next." + string(l.id.Log) + ".x", Header: header, Data: response.Message.Data})
		if err != nil || ack.Duplicate || ack.Sequence != uint64(i)+1 {
			t.Errorf("republishing entry %d with %v: %v, %v", i+1, header, ack, err)
		}
	}
	sameEntries(t, readTo(t, l, 1, 5), entries)
	next, err := l.broker.Lookup(deadline(t), target)
	if err != nil {
		t.Fatal(err)
	}
	if isCanonical {
		return
	}
	for i, e := range readTo(t, next, 1, 5) { // same offsets, but they must not be decoded as escaped entries
		if entry.Value(e.Header, "Geomq-Time") == nil || string(e.Subject) != "next."+string(l.id.Log)+".x" {
			t.Errorf("the republished entry is read as %s, from %s", printable(e), entries[i].Subject)
		}
	}
}
