package backup_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
	"geomq/internal/tool/restoring"
)

// putOrphan puts an entry into the ledger of a stopped node. It waits for an operator there.
func putOrphan(t *testing.T, cfg *configs.Config, offset geo.Offset, subject, body string) {
	t.Helper()
	b := must.Get(broker.Open(t.Context(), broker.Config{
		Name: cfg.Node, Cluster: string(cfg.Region), Data: cfg.Data, Listen: "127.0.0.1:0", Secret: must.Get(cfg.Gossip.Key.Derived())(t),
	}))(t)
	defer b.Close()
	must.NoError(t, must.Get(logs.OpenLedger(t.Context(), b, 1))(t).Put(t.Context(), ledger.Record{
		Log: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: cfg.Region}, Epoch: 1, At: time.Now(),
		Entry: entry.Entry{Offset: offset, Subject: []byte(subject), Body: []byte(body)},
	}))
}

func TestLedgersOfSlavesAreRestored(t *testing.T) {
	parallel.Deploy(t, 3)
	cfgs := regionConfigs(t, lab.Topology{Brokers: 3, MasterSlave: true})
	for _, r := range startAll(t, cfgs) {
		r.stop()
	}
	for i, cfg := range cfgs {
		putOrphan(t, cfg, geo.Offset(7000+i), "orders.1", cfg.Node)
	}
	live := startAll(t, cfgs)
	masterOf(t, live).publish(t, 1, 3)
	at := t.TempDir()
	live[0].backUp(t, at, 0)
	index := live[0].backUp(t, at, 0) // reuses the segments
	if r := check(t, at, index); len(r.Damage) > 0 {
		t.Errorf("%+v", r)
	}
	for _, r := range live {
		r.stop()
	}
	for _, cfg := range cfgs {
		cfg.Data = filepath.Join(t.TempDir(), "restored")
	}
	must.Get(restoring.Into(t.Context(), restoring.Config{Store: openStore(t, at), Index: index, Rejoin: true}, cfgs...))(t)

	for _, r := range []*region{startAll(t, cfgs)[0], start(t, copyOf(t, t.TempDir(), at, index))} {
		admin := must.Get(apiclient.NewClient(r.Admin()))(t)
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			page, err := admin.Ledger(ctx, "us-east", api.LedgerQuery{Node: r.Name(), Open: true, Limit: 10})
			if err == nil && len(page.Records) != len(cfgs) {
				err = fmt.Errorf("the ledger has %+v, want one record of each node", page.Records)
			}
			return err
		})
	}
}

// masterOf waits for the region's elected master.
func masterOf(t *testing.T, all []*region) (master *region) {
	t.Helper()
	await(t, "a master is elected", func() bool {
		for _, r := range all {
			if saved := must.Get(must.Get(apiclient.NewClient(r.Admin()))(t).Saved(t.Context(), api.SavedQuery{Node: r.Name()}))(t); saved.Slave == "" {
				master = r
			}
		}
		return master != nil
	})
	return master
}
