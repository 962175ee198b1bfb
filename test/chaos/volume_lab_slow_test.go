//go:build slow

package chaos

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logstore"
	"geomq/configs"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

// volumeMix runs us-east on real volumes, and makes them fail. Twelve consecutive seeds cover all combinations of its topology,
// flush mode and file system.
var volumeMix = mix{name: "volumes", custom: func(t *testing.T, r *result) {
	brokers := 1 + int(r.Seed%3)
	kind := fileSystems[r.Seed/6%2]
	v := &volumeLab{volumes: map[string]*volume{}, flush: configs.FlushAsync}
	if r.Seed%2 == 1 {
		v.flush = configs.FlushSync
	}
	t.Logf("us-east has %d brokers on %s, with flush %s", brokers, kind, v.flush)
	m := mix{maxFaults: 1, minDuration: time.Second, maxDuration: 3 * time.Second, network: healthyNetwork, padding: 1 << 10}
	m.brokers = map[string]int{"us-east": brokers}
	m.draw = []func(*faultLab) fault{v.next}
	m.configure = func(c *configs.Config) {
		enableSlaveReads(c)
		c.Logs[0].Flush = v.flush
		if c.Region == "us-east" {
			v.volumes[c.Data] = newThinVolume(t, kind, c.Data)
		}
	}
	m.inject(t, r)
}}

// volumeLab draws the faults of volumeMix.
type volumeLab struct {
	volumes map[string]*volume // by data directory
	flush   configs.Flush
	undrawn []func(*faultLab) fault
}

// next draws a fault, and repeats none before it has drawn all.
func (v *volumeLab) next(l *faultLab) fault {
	if len(v.undrawn) == 0 {
		all := []func(*faultLab) fault{v.failOne, v.failAll, v.exhaustPool, v.reattach, killAllBrokers, stopAfterBadRequests}
		l.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		v.undrawn = all
	}
	f := v.undrawn[0](l)
	v.undrawn = v.undrawn[1:]
	f.alone = true
	l.t.Logf("%s: %s %s", time.Now().UTC().Format(timeLayout), f.name, f.target)
	return f
}

func (v *volumeLab) volumeOf(l *faultLab, node string) *volume {
	return v.volumes[l.regions.site(l.t, node).data]
}

func anyNodeOfUSEast(l *faultLab) string {
	nodes := l.regions.Nodes("us-east")
	return nodes[l.rng.IntN(len(nodes))]
}

// allowLoss records for the checker that the volumes of these nodes have lost their unsynced writes. That excuses no lost message
// with flush sync, or in a cluster, which always syncs.
func (v *volumeLab) allowLoss(l *faultLab, nodes ...string) {
	if v.flush == configs.FlushSync || len(l.regions.Nodes("us-east")) > 2 {
		return
	}
	l.load.RecordDiskLoss("us-east", time.Time{})
	for _, node := range nodes {
		l.load.RecordDiskLoss(node, time.Time{})
	}
}

func (v *volumeLab) failOne(l *faultLab) fault { return v.fail(l, anyNodeOfUSEast(l)) }

func (v *volumeLab) failAll(l *faultLab) fault { return v.fail(l, l.regions.Nodes("us-east")...) }

// fail makes volumes fail under running nodes, and mounts them again without a reboot.
func (v *volumeLab) fail(l *faultLab, nodes ...string) fault {
	return fault{name: "failed volume", target: strings.Join(nodes, ", "),
		begin: func() {
			for _, node := range nodes {
				l.regions.site(l.t, node).up = false // a failed sync of a directory ends the process
				v.volumeOf(l, node).fail(l.t)
			}
		},
		end: func() {
			for _, node := range nodes {
				l.regions.Kill(l.t, node)
				v.volumeOf(l, node).remount(l.t)
			}
			v.allowLoss(l, nodes...)
			restartTogether(l, nodes)
		}}
}

// exhaustPool makes writeback fail for a few seconds. A new mount then reveals whether the node has relied on its page cache.
func (v *volumeLab) exhaustPool(l *faultLab) fault {
	node := anyNodeOfUSEast(l)
	s := l.regions.site(l.t, node)
	disk := v.volumeOf(l, node)
	var extend func()
	return fault{name: "failed writeback", target: node,
		begin: func() {
			s.up = false // the process exits if its restart fails
			extend = disk.exhaustPool(l.t)
		},
		end: func() {
			evictWAL(s)
			l.sleep(time.Second)
			extend()
			l.sleep(10 * time.Second) // the node restarts, and producers retry
			shutDown(l.t, l.regions, node)
			disk.remount(l.t)
			v.allowLoss(l, node)
			l.regions.Restart(l.t, node)
		}}
}

// evictWAL removes a node's WAL files from the page cache. That starts their writeback.
func evictWAL(s *site) {
	files, _ := filepath.Glob(filepath.Join(logstore.Dir(s.data), "*", "wal", "*.wal")) // the pattern is valid
	for _, path := range files {
		sys.Evict(path)
	}
}

func (v *volumeLab) reattach(l *faultLab) fault {
	node := anyNodeOfUSEast(l)
	return fault{name: "reattached volume", target: node,
		begin: func() { shutDown(l.t, l.regions, node) },
		end: func() {
			v.volumeOf(l, node).reattach(l.t)
			l.regions.Restart(l.t, node)
		}}
}

func killAllBrokers(l *faultLab) fault {
	nodes := l.regions.Nodes("us-east")
	return fault{name: "kill all brokers",
		begin: func() {
			for _, node := range nodes {
				l.regions.Kill(l.t, node)
			}
		},
		end: func() { restartTogether(l, nodes) }}
}

func restartTogether(l *faultLab, nodes []string) {
	for _, node := range nodes {
		l.regions.Launch(l.t, node)
	}
	for _, node := range nodes {
		l.regions.site(l.t, node).awaitReady(l.t)
	}
}

// stopAfterBadRequests sends a conditional publish that is refused, and a line that resembles a write error. It then freezes
// a node for so long that a master becomes a slave without a restart.
func stopAfterBadRequests(l *faultLab) fault {
	s := l.regions.site(l.t, anyNodeOfUSEast(l))
	return fault{name: "bad requests", target: s.Name,
		begin: func() {
			js := connect(l.t, s.Region)
			defer js.Conn().Close()
			testkit.Await(l.t, convergeTimeout, func(ctx context.Context) error {
				_, err := js.Publish(ctx, "orders.created.1", nil, jetstream.WithExpectStream(stream("us-east")), jetstream.WithExpectLastMsgID("none"))
				if !strings.Contains(fmt.Sprint(err), "wrong last msg ID") {
					return fmt.Errorf("the conditional publish was not refused: %v", err)
				}
				return nil
			})
			sendBadLine(l.t, s, "critical write error")
			l.regions.Stop(l.t, s.Name)
		},
		end: func() {
			l.sleep(5 * time.Second)
			l.regions.Continue(l.t, s.Name)
		}}
}

// sendBadLine sends a line that is not NATS, and waits until the server has closed the connection.
func sendBadLine(t *testing.T, s *site, line string) {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.NATS, "nats://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // fails only after Close
	fmt.Fprintf(conn, "CONNECT {}\r\n%s\r\n", line)
	if _, err := io.ReadAll(conn); os.IsTimeout(err) {
		t.Fatalf("%s has not disconnected a client that sent %q", s.Name, line)
	}
}
