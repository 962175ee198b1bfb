package backup_test

import (
	"bytes"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
	"geomq/internal/tool/restoring"
)

func TestRestoreCompressesLog(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	const messages, size = 200, 128 << 10 // several block files
	cfg := singleRegion(t)
	live := start(t, cfg)
	for range messages {
		must.Get(live.js.Publish(t.Context(), "orders.0", bytes.Repeat([]byte("a"), size)))(t)
	}
	at := t.TempDir()
	restored := copyOf(t, t.TempDir(), at, live.backUp(t, at, 0))

	var stored int64
	err := filepath.WalkDir(restored.Data, func(path string, file fs.DirEntry, err error) error {
		if err == nil && (filepath.Ext(path) == ".blk" || filepath.Base(filepath.Dir(filepath.Dir(path))) == "parts") && !file.IsDir() {
			stored += must.Get(file.Info())(t).Size()
		}
		return err
	})
	if err != nil || stored == 0 || stored > messages*size/2 {
		t.Errorf("%d bytes of messages take %d bytes of block files (%v)", messages*size, stored, err)
	}
}

// In a copy of one region, groups also consume the logs of the regions that were not restored. A region that is
// restored later takes its work back.
func TestCopyTakesOverAbsentRegions(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 2)
	cfgs := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east", "eu-west"}})
	for _, cfg := range cfgs {
		cfg.Gossip.Join = []string{cfgs[0].Listen.Gossip}
		cfg.Failover.DownAfter, cfg.Failover.HomeAfter = 3*time.Second, time.Second
		cfg.FillDefaults()
	}
	live := startAll(t, cfgs)
	client := must.Get(apiclient.NewClient(live[0].Admin()))(t)
	must.Get(client.Do(t.Context(), api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 100}, nil))(t)
	live[1].publish(t, 1, 3)
	await(t, "us-east has the messages of eu-west", func() bool {
		replica, err := live[0].js.Stream(t.Context(), "ORDERS@eu-west")
		return err == nil && replica.CachedInfo().State.Msgs == 3
	})
	at, dir := t.TempDir(), t.TempDir()
	east, west := live[0].backUp(t, at, 0), live[1].backUp(t, at, 0)
	live[0].stop()
	live[1].stop()

	first := start(t, copyOf(t, dir, at, east))
	await(t, "the group receives a message of eu-west", func() bool {
		member, err := first.js.Consumer(t.Context(), "ORDERS@eu-west", "BILLING")
		if err == nil {
			_, err = member.Next(jetstream.FetchMaxWait(time.Second))
		}
		return err == nil
	})

	cfg, _, err := restoring.Standalone(t.Context(), dir, restoring.Config{Store: openStore(t, at), Index: west})
	start(t, must.Get(cfg, err)(t))
	client = must.Get(apiclient.NewClient(first.Admin()))(t)
	await(t, "eu-west has failed back", func() bool {
		status, err := client.Status(t.Context(), api.ScopeLocal)
		return err == nil && slices.ContainsFunc(status.Regions, func(r api.Region) bool {
			return r.Name == "eu-west" && r.Standing.State == states.Up
		})
	})
}
