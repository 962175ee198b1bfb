package jsstore

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/part"
	"geomq/broker/log/part/parttest"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

var testID = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "east"}

// streamPart is a stream of an embedded server. It writes to the stream's store, in order to choose offsets and times.
type streamPart struct {
	js      nats.JetStreamContext
	stores  *Stores
	store   server.StreamStore
	replica bool
}

func (p *streamPart) Append(entries []entry.Entry) error {
	for _, e := range entries {
		if next := private.EndOf(p.store) + 1; next < e.Offset {
			if err := p.store.SkipMsgs(uint64(next), uint64(e.Offset-next)); err != nil {
				return err
			}
		}
		if p.replica {
			e.Subject, e.Header, e.Body = e.Stored(nil)
		}
		if err := p.store.StoreRawMsg(string(e.Subject), e.Header, e.Body, uint64(e.Offset), e.Kept, 0, false); err != nil {
			return err
		}
	}
	return nil
}

func (p *streamPart) Delete(offsets geo.Ranges) error {
	for _, offset := range geo.OffsetsOf(offsets) {
		if _, err := p.store.RemoveMsg(uint64(offset)); err != nil && !errors.Is(err, server.ErrStoreMsgNotFound) {
			return err
		}
	}
	return nil
}

func (p *streamPart) Trim(first geo.Offset) error {
	_, err := p.store.Compact(uint64(first))
	return err
}

func (p *streamPart) Open() (part.Store, error) { return p.stores.Open(testID) }
func (p *streamPart) Remove() error             { return p.js.DeleteStream(testID.Stream()) }

func startServer(t *testing.T) (*server.Server, nats.JetStreamContext) {
	account := server.NewAccount(datadir.AppAccount)
	s, err := server.NewServer(&server.Options{
		DontListen: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir(),
		Accounts: []*server.Account{account}, Users: []*server.User{{Username: "app", Account: account}}, NoAuthUser: "app",
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server does not start")
	}
	if account, err = s.LookupAccount(datadir.AppAccount); err != nil {
		t.Fatal(err)
	}
	if err := account.EnableJetStream(nil, nil); err != nil {
		t.Fatal(err)
	}
	conn, err := nats.Connect("", nats.InProcessServer(s))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	js, err := conn.JetStream(nats.MaxWait(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	return s, js
}

func TestStoreConformsToTheInterface(t *testing.T) {
	s, js := startServer(t)
	stores := &Stores{
		Server:    func() *server.Server { return s },
		API:       func() *jsapi.Client { return nil },
		LostFront: func(geo.CommitLog, geo.Offset) geo.Range { return geo.Range{First: 1} },
	}
	parttest.Run(t, func(replica bool) (parttest.Part, error) {
		role := streams.Origin
		if replica {
			role = streams.Replica
		}
		cfg := &nats.StreamConfig{
			Name: testID.Stream(), Subjects: []string{"t", "t.>"}, Metadata: map[string]string{jsapi.MetaRole: string(role)},
		}
		if _, err := js.AddStream(cfg); err != nil {
			return nil, err
		}
		stream, err := private.StreamOf(s, datadir.AppAccount, testID.Stream())
		if err != nil {
			return nil, err
		}
		store, err := stream.Store()
		return &streamPart{js: js, stores: stores, store: store, replica: replica}, err
	})
}
