package topology

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
)

type change func(*configs.Config)

func brokers(n int) change {
	return func(c *configs.Config) {
		c.Broker.Brokers = n
		c.Broker.Routes = make([]string, n-1)
	}
}

func pair(c *configs.Config) { c.Broker.Nodes = []string{"us-1", "us-2"} }

func renamed(c *configs.Config) { c.Node = "other" }

func mode(m configs.Mode) change { return func(c *configs.Config) { c.Logs[0].Mode = m } }

func deadLetters(maxAge time.Duration) change {
	return func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{Name: "ORDERS-DLQ", Regions: c.Regions, Retention: configs.Retention{MaxAge: maxAge}})
	}
}

func configOf(data string, changes []change) *configs.Config {
	c := &configs.Config{Region: "us", Regions: []geo.Region{"us"}, Node: "us-1", Data: data}
	c.Broker.Brokers = 1
	c.Logs = []configs.Log{{Name: "ORDERS", Regions: c.Regions, Mode: configs.ModeSingle, Retention: configs.Retention{MaxAge: time.Hour}}}
	for _, apply := range changes {
		apply(c)
	}
	return c
}

// writeFiles creates the files that 0.4.0 leaves after running with c in a cluster of that many members.
func writeFiles(t *testing.T, c *configs.Config, members int) {
	stream := map[configs.Mode]string{
		configs.ModeSingle:      `{"name": "ORDERS@us", "num_replicas": 1}`,
		configs.ModeSync:        `{"name": "ORDERS@us", "num_replicas": 3}`,
		configs.ModeMultiMaster: `{"name": "ORDERS@us", "num_replicas": 1, "placement": {"tags": ["` + logdef.BrokerTag + `us-1"]}}`,
	}
	files := map[string]string{
		"running":     "",
		"server.conf": fmt.Sprintf("server_name: %q\n%s", c.Node, strings.Repeat("nats-route://", len(c.Broker.Routes))),
		"jetstream/APP/streams/ORDERS@us/meta.inf": stream[c.Logs[0].Mode],
	}
	if c.Broker.Elects() {
		files["master"] = ""
	} else {
		files["jetstream/APP/streams/GEOMQ-QUEUES/msgs/1.blk"] = "geomq.j.ORDERS%2F0"
	}
	if members > 0 {
		state := make([]byte, 10+8*members)
		state[4] = byte(members)
		files["jetstream/SYS/_js_/_meta_/peers.idx"] = string(state)
		files["jetstream/SYS/_js_/S-R3F-x/peers.idx"] = ""
	}
	for name, text := range files {
		path := filepath.Join(c.Data, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCheck(t *testing.T) {
	type changes = []change
	const restore, remove = "growing to a cluster", "removing a broker"
	for _, c := range []struct {
		name          string
		before, after changes
		members       int
		deleted       string
		refusal       string
		needsRecord   bool
	}{
		{name: "unchanged single broker"},
		{name: "renamed single broker", after: changes{renamed}},
		{name: "single broker to cluster", after: changes{brokers(3)}, refusal: restore},
		{name: "the same without server.conf", after: changes{brokers(3)}, deleted: "server.conf", refusal: restore},
		{name: "single broker to pair", after: changes{pair}, refusal: restore},
		{name: "single broker with leftover Raft groups", members: 3},
		{name: "the same to cluster", members: 3, after: changes{brokers(3)}, refusal: restore},
		{name: "emptied directory", after: changes{brokers(3)}, deleted: "jetstream"},
		{name: "pair with new voters", before: changes{pair}, after: changes{pair}, deleted: "master"},
		{name: "pair to single broker", before: changes{pair}, refusal: restore},
		{name: "pair to cluster", before: changes{pair}, after: changes{brokers(3)}, refusal: restore},
		{name: "cluster to single broker", before: changes{brokers(3)}, members: 3, refusal: restore},
		{name: "cluster without Raft groups", before: changes{brokers(3)}, after: changes{brokers(3)}},
		{name: "cluster without server.conf", before: changes{brokers(3)}, after: changes{brokers(3)}, members: 3, deleted: "server.conf"},
		{name: "renamed broker", before: changes{brokers(3)}, after: changes{brokers(3), renamed}, members: 3, refusal: remove},
		{name: "more brokers", before: changes{brokers(3)}, after: changes{brokers(5)}, members: 3},
		{name: "restart while a broker is added", before: changes{brokers(3)}, after: changes{brokers(3)}, members: 4},
		{name: "fewer brokers", before: changes{brokers(5)}, after: changes{brokers(3)}, members: 4, refusal: remove},
		{name: "fewer brokers after their removal", before: changes{brokers(5)}, after: changes{brokers(3)}, members: 3},
		{name: "mode single to sync", before: changes{brokers(3)}, after: changes{brokers(3), mode(configs.ModeSync)}, members: 3},
		{name: "mode sync to single", before: changes{brokers(3), mode(configs.ModeSync)}, after: changes{brokers(3)}, members: 3, refusal: restore},
		{name: "mode multi-master to sync", before: changes{brokers(3), mode(configs.ModeMultiMaster)}, after: changes{brokers(3), mode(configs.ModeSync)}, members: 3, refusal: restore},
		{name: "dead letters keep their retention", before: changes{deadLetters(time.Hour)}},
		{name: "dead letters get a shorter retention", before: changes{deadLetters(0)}, refusal: "would delete dead letters", needsRecord: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := configOf(t.TempDir(), c.before)
			writeFiles(t, before, c.members)
			if c.deleted != "" {
				if err := os.RemoveAll(filepath.Join(before.Data, c.deleted)); err != nil {
					t.Fatal(err)
				}
			}
			check := func(when string) {
				err := Check(configOf(before.Data, c.after))
				if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Errorf("%s: got %v, want the refusal %q", when, err, c.refusal)
				}
			}
			if !c.needsRecord {
				check("without a record")
			}
			if err := Save(before); err != nil {
				t.Fatal(err)
			}
			check("with a record")
		})
	}
}

func TestDirectoryWithoutStreamsIsCheckedIfItHasLogs(t *testing.T) {
	t.Parallel()
	c := configOf(t.TempDir(), nil)
	if err := errors.Join(os.MkdirAll(filepath.Join(c.Data, "store", "0"), 0o700), Save(c)); err != nil {
		t.Fatal(err)
	}
	if err := Check(c); err != nil {
		t.Errorf("the same settings: %v", err)
	}
	if err := Check(configOf(c.Data, []change{brokers(3)})); !errors.Is(err, ErrUnsafe) {
		t.Errorf("a single broker joins a cluster: %v", err)
	}
}
