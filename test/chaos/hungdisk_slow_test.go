//go:build slow

package chaos

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/states"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// maxStallOutage bounds the time from the start of a stall until clients behind a gateway publish again.
const maxStallOutage = 15 * time.Second

// stallLab is a deployment in which every node has its own volume.
type stallLab struct {
	*Regions
	volumes map[string]*volume // by data directory
}

func startStallLab(t *testing.T, o Options) stallLab {
	t.Helper()
	l := stallLab{volumes: map[string]*volume{}}
	configure := o.Configure
	o.Configure = func(c *configs.Config) {
		l.volumes[c.Data] = newVolumeOfSize(t, c.Data, 2<<30) // with room for the ballast of five shards
		fastFailback(c)
		if configure != nil {
			configure(c)
		}
	}
	l.Regions = StartRegions(t, o)
	return l
}

func (l stallLab) disk(t *testing.T, node string) *volume { return l.volumes[l.site(t, node).data] }

// awaitReported waits until the status and the events at the given region, and the node's own endpoints, name its disk.
func (l stallLab) awaitReported(t *testing.T, node, at string) {
	t.Helper()
	awaitStallReported(t, l.site(t, node), l.admin(at))
}

func awaitStallReported(t *testing.T, s *site, otherAdmin string) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if _, err := lab.Get(ctx, insecureClient, s.Admin+"/healthz"); err != nil {
			return err
		}
		own, err := apiclient.NewClient(s.Admin)
		if err != nil {
			return err
		}
		defer own.Close()
		if err := own.Ready(ctx); err == nil || !strings.Contains(err.Error(), s.data) {
			return fmt.Errorf("/readyz of %s does not name %s: %v", s.Name, s.data, err)
		}
		for _, url := range []string{s.Admin + "/metrics", s.Admin + "/api/v1/desk", otherAdmin + "/api/v1/events"} {
			body, err := lab.Get(ctx, insecureClient, url)
			if err != nil || !strings.Contains(string(body), s.data) {
				return fmt.Errorf("%s does not name %s: %v", url, s.data, err)
			}
		}
		return nil
	})
	for _, at := range []string{otherAdmin, s.Admin} {
		out, code := testkit.Run(t, "status", "--admin", at)
		if code != 3 && code != 4 || !strings.Contains(out, s.data) {
			t.Errorf("status at %s exits with %d, and must name %s:\n%s", at, code, s.data, out)
		}
	}
}

// awaitSteady waits until region acknowledges 30 messages in a row, which reaches all queues of a log. It fails the test
// if the first of them was sent later than maxStallOutage after the call.
func (c gatewayClient) awaitSteady(t *testing.T, region string) {
	t.Helper()
	began := time.Now()
	var outage time.Duration
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		outage = time.Since(began)
		for range 30 {
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			ack, err := c.js.Publish(ctx, "orders.x", []byte("on the way"), jetstream.WithMsgID(uuid.NewString()), jetstream.WithRetryAttempts(0))
			cancel()
			if err != nil {
				return err
			}
			if !strings.HasSuffix(ack.Stream, "@"+region) {
				return fmt.Errorf("stored in %s, want a log of %s", ack.Stream, region)
			}
		}
		return nil
	})
	t.Logf("%s acknowledges after %s", region, outage.Round(100*time.Millisecond))
	if outage > maxStallOutage {
		t.Errorf("the outage lasted %s", outage)
	}
}

// checkNeverFailedOver checks that no decision about region was made, according to the region at.
func (l stallLab) checkNeverFailedOver(t *testing.T, region, at string) {
	t.Helper()
	if s, err := l.RegionStatus(t.Context(), at, region); err != nil || s.Term != 0 || s.State != states.Up {
		t.Errorf("%s must not fail over: %s, %v", region, s, err)
	}
}

// The disks of all nodes of us-east hang. Its clients, its group and its delayed messages move to eu-west, and return
// afterwards. The writes that complete after the failover leave all copies equal.
func TestSlowHungDiskFailsRegionOver(t *testing.T) {
	for name, brokers := range map[string]int{"one broker": 1, "master and slave": 2, "three brokers": 3} {
		t.Run(name, func(t *testing.T) {
			l := startStallLab(t, Options{Brokers: map[string]int{"us-east": brokers}, Configure: enableDelayed})
			awaitJoined(t, l.Regions, "us-east", "eu-west", "ap-south")
			group := boundedGroupWorkload(t, l.Regions, 5*time.Second, 200)
			group.startMembers(t, l.Regions)
			c := connectToGateway(t, configuredGateway(t, l.Regions, "us-east", "home_after: 1s", "prefer: [eu-west]"))
			c.awaitSteady(t, "us-east")
			delayed := &delayedLoad{Regions: l.Regions, clients: map[string]jetstream.JetStream{}}
			for _, region := range l.All() {
				delayed.clients[region.Name] = connect(t, region)
			}
			delayed.awaitReplicated(t, delayed.publish(t, "due during the stall", schedule.DeliverAfter, "10s"))

			nodes := l.Nodes("us-east")
			for _, node := range nodes {
				l.disk(t, node).Freeze(t)
			}
			frozen := time.Now()
			c.awaitSteady(t, "eu-west")
			l.AwaitFailover(t, time.Minute, "us-east", "eu-west", "eu-west", "ap-south")
			t.Logf("the region failed over after %s", time.Since(frozen))
			testkit.Await(t, time.Minute, func(ctx context.Context) error {
				if part, err := group.part(ctx, stream("us-east")); err != nil || part.Region != "eu-west" {
					return fmt.Errorf("eu-west has not taken over the group: %+v, %v", part, err)
				}
				if _, delivered := delayed.arrivals(ctx, t, "eu-west", "eu-west")["due during the stall"]; !delivered {
					return fmt.Errorf("eu-west has not delivered the delayed message")
				}
				return nil
			})
			t.Logf("the group and the delayed message moved after %s", time.Since(frozen))
			l.awaitReported(t, nodes[0], "eu-west")

			for _, node := range nodes {
				l.disk(t, node).Thaw(t)
			}
			l.AwaitFailover(t, 2*time.Minute, "us-east", "us-east", "us-east", "eu-west", "ap-south")
			c.until(t, "us-east")
			verified(t, l.Regions)
		})
	}
}

func connectToGateway(t *testing.T, address string) gatewayClient {
	t.Helper()
	return gatewayClient{connect(t, Region{NATS: "nats://" + address})}
}

// Neither a short pause of the disk nor a long pause of the process is reported as a stall.
func TestSlowPausesAreNotDiskStalls(t *testing.T) {
	l := startStallLab(t, Options{Regions: []string{"us-east"}})
	c := newGatewayClient(t, l.Regions, "us-east")
	disk := l.disk(t, "us-east")
	for range 3 {
		disk.Freeze(t)
		after(t, 2500*time.Millisecond)
		disk.Thaw(t)
		c.until(t, "us-east")
	}
	// The process is paused while its probe is blocked, and the disk stays frozen for a moment after it resumes.
	disk.Freeze(t)
	after(t, 2100*time.Millisecond)
	process := l.site(t, "us-east").process
	if err := process.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	after(t, 8*time.Second)
	process.Resume()
	after(t, 300*time.Millisecond)
	disk.Thaw(t)
	c.until(t, "us-east")
	if out := l.Output(t, "us-east"); strings.Contains(out, "does not complete writes") {
		t.Errorf("a pause was reported as a stall:\n%s", out)
	}
}

// The disk of one of three brokers hangs. The other two serve the region's clients and replicate their messages.
func TestSlowHungDiskOfOneBroker(t *testing.T) {
	for _, shape := range []string{"leader", "follower", "multi-master"} {
		t.Run(shape, func(t *testing.T) {
			l := startStallLab(t, Options{Brokers: map[string]int{"us-east": 3}, Configure: func(c *configs.Config) {
				if shape == "multi-master" {
					c.Logs[0].Queues = 3
					c.Logs[0].Key.Token = 3 // the messages have no key; others would wait for their queue
					if c.Region == "us-east" {
						c.Logs[0].Mode = configs.ModeMultiMaster
					}
				}
			}})
			awaitJoined(t, l.Regions, "us-east", "eu-west", "ap-south")
			gateway := startGateway(t, l.Regions, "us-east")
			var clients []gatewayClient
			for range 3 { // one for each broker
				c := connectToGateway(t, gateway)
				c.awaitSteady(t, "us-east")
				clients = append(clients, c)
			}
			group := boundedGroupWorkload(t, l.Regions, 5*time.Second, 200)
			group.regions = []Region{{Name: "us-east", NATS: "nats://" + gateway}}
			group.startMembersOnPlainName(t)
			group.awaitProcessed(t, clients[0])
			nodes := l.Nodes("us-east")
			hung := nodes[1]
			if shape != "multi-master" {
				leader := slices.Index(nodes, l.Master(t, "us-east"))
				hung = nodes[leader]
				if shape == "follower" {
					hung = nodes[(leader+1)%len(nodes)]
				}
			}

			l.disk(t, hung).Freeze(t)
			frozen := time.Now()
			for _, c := range clients {
				c.awaitSteady(t, "us-east")
			}
			if took := time.Since(frozen); took > maxStallOutage {
				t.Errorf("the clients publish again after %s", took)
			}
			l.awaitReported(t, hung, "eu-west")
			for _, c := range clients {
				c.awaitSteady(t, "us-east")
			}
			awaitReplicated(t, clients[0], l.site(t, "eu-west").Region)
			t.Logf("eu-west replicates after at most %s", time.Since(frozen))
			group.awaitProcessed(t, clients[0])
			t.Logf("the group processes messages after at most %s", time.Since(frozen))
			after(t, 20*time.Second-time.Since(frozen)) // longer than a failover takes
			l.checkNeverFailedOver(t, "us-east", "eu-west")

			l.disk(t, hung).Thaw(t)
			l.site(t, hung).awaitReady(t)
			verified(t, l.Regions)
		})
	}
}

// publishWithRetries publishes one message. If a stall has left one of the client's requests unanswered, the gateway cannot
// move the client, and disconnects it instead. That can lose a publish after the region has recovered.
func (c gatewayClient) publishWithRetries(t *testing.T, body string) (ack *jetstream.PubAck) {
	t.Helper()
	id := uuid.NewString()
	testkit.Await(t, maxStallOutage, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		ack, err = c.js.Publish(ctx, "orders.x", []byte(body), jetstream.WithMsgID(id))
		return err
	})
	return ack
}

// awaitProcessed publishes some messages, and waits until the group has processed them.
func (l *groupWorkload) awaitProcessed(t *testing.T, c gatewayClient) {
	t.Helper()
	for range 10 {
		ack := c.publishWithRetries(t, "to be processed")
		testkit.Await(t, 45*time.Second, func(context.Context) error {
			l.mu.Lock()
			defer l.mu.Unlock()
			if len(l.done[position{ack.Stream, ack.Sequence}]) == 0 {
				return fmt.Errorf("the group has not processed offset %d of %s", ack.Sequence, ack.Stream)
			}
			return nil
		})
	}
}

// awaitReplicated publishes some messages, and waits until they are in a region's replicas.
func awaitReplicated(t *testing.T, c gatewayClient, at Region) {
	t.Helper()
	js := connect(t, at)
	for range 10 {
		ack := c.publishWithRetries(t, "to be replicated")
		testkit.Await(t, 45*time.Second, func(ctx context.Context) error {
			replica, err := js.Stream(ctx, ack.Stream)
			if err == nil && replica.CachedInfo().State.LastSeq < ack.Sequence {
				err = fmt.Errorf("the replica of %s in %s lacks offset %d", ack.Stream, at.Name, ack.Sequence)
			}
			return err
		})
	}
}

// With two regions and a witness, any two can vote. A witness whose disk hangs changes nothing, and a region whose disk
// hangs is failed over by the other region and the witness.
func TestSlowHungDiskWithWitness(t *testing.T) {
	alerts := make(chan string, 100)
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		alerts <- string(body)
	}))
	t.Cleanup(webhook.Close)
	l := startStallLab(t, Options{Configure: func(c *configs.Config) {
		c.Alerts.Webhook = configs.Secret(webhook.URL)
		c.Regions = []geo.Region{"us-east", "eu-west"}
		c.Witnesses = []geo.Region{"ap-south"}
		c.Logs = slices.Clone(c.Logs)
		c.Logs[0].Regions = c.Regions
		if c.Region == "ap-south" {
			c.Role = configs.RoleWitness
			c.Logs = nil
		}
	}})
	awaitJoined(t, l.Regions, "us-east", "eu-west")
	c := connectToGateway(t, configuredGateway(t, l.Regions, "us-east", "home_after: 1s", "prefer: [eu-west]"))
	c.until(t, "us-east")

	l.disk(t, "ap-south").Freeze(t)
	l.awaitReported(t, "ap-south", "eu-west")
	timeout := time.After(2 * time.Minute)
	for alert := ""; !strings.Contains(alert, l.site(t, "ap-south").data); {
		select {
		case alert = <-alerts:
		case <-timeout:
			t.Fatal("no alert names the disk")
		}
	}
	c.awaitSteady(t, "us-east")
	l.checkNeverFailedOver(t, "us-east", "eu-west")
	l.disk(t, "ap-south").Thaw(t)
	l.site(t, "ap-south").awaitReady(t)

	l.disk(t, "us-east").Freeze(t)
	frozen := time.Now()
	c.awaitSteady(t, "eu-west")
	l.AwaitFailover(t, time.Minute, "us-east", "eu-west", "eu-west", "us-east")
	t.Logf("the region failed over after %s", time.Since(frozen))
	l.disk(t, "us-east").Thaw(t)
	l.AwaitFailover(t, time.Minute, "us-east", "us-east", "eu-west", "us-east")
}

// The disk of a master, of its slave or of their witness hangs. The other two keep or elect a master. A hung master has
// received more messages than its reserved offsets cover, and must not store them when its disk recovers.
func TestSlowHungDiskInPair(t *testing.T) {
	for _, shape := range []string{"master", "master with flush sync", "slave", "witness"} {
		t.Run(shape, func(t *testing.T) {
			disks := map[string]*volume{}
			p := startPairWith(t, true, func(c *configs.Config) {
				disks[c.Node] = newVolume(t, c.Data)
				if shape == "master with flush sync" {
					c.Logs[0].Flush = configs.FlushSync
				}
			})
			master, slave := p.master()
			hung, reporter := master, "eu-west-1"
			switch shape {
			case "slave":
				hung = slave
			case "witness":
				hung, reporter = "eu-west-1", master
			}
			p.connectVia(master) // the gateway of a node with a hung disk keeps working
			p.resumes()
			testkit.Await(t, time.Minute, func(ctx context.Context) error { return p.caughtUp(ctx, master, slave) })

			disks[hung].Freeze(t)
			frozen := time.Now()
			if hung == master {
				p.flood(master, 50_000)
			}
			p.resumes()
			outage := time.Since(frozen)
			t.Logf("acknowledgements resume after at most %s", outage)
			if outage > maxStallOutage+time.Second { // resumes continues for up to a second
				t.Errorf("the outage lasted %s", outage)
			}
			awaitStallReported(t, p.nodes[hung], p.nodes[reporter].Admin)
			p.resumes()
			if now, _ := p.master(); (now == master) == (hung == master) {
				t.Errorf("%s was master, and %s is master while the disk of %s hangs", master, now, hung)
			}
			if hung != "eu-west-1" {
				now, _ := p.master()
				testkit.Await(t, 45*time.Second, func(ctx context.Context) error { return p.caughtUp(ctx, now, "eu-west-1") })
			}

			disks[hung].Thaw(t)
			p.awaitHealthy(reporter)
			p.resumes()
			p.checkConverged()
			p.checkLedgerPrecedesLastEpoch()
		})
	}
}

// flood sends n messages directly to a node, without waiting for acknowledgements.
func (p *pair) flood(node string, n int) {
	p.t.Helper()
	nc, err := nats.Connect(p.nodes[node].NATS)
	if err != nil {
		p.t.Fatal(err)
	}
	defer nc.Close()
	for range n {
		p.sent++
		key := strconv.Itoa(p.sent)
		p.Sent(key)
		if err := nc.PublishMsg(p.message(key)); err != nil {
			p.t.Fatal(err)
		}
	}
	if err := nc.Flush(); err != nil {
		p.t.Fatal(err)
	}
}

// checkLedgerPrecedesLastEpoch checks that no former master has used an offset of the current epoch.
func (p *pair) checkLedgerPrecedesLastEpoch() {
	p.t.Helper()
	const log = "ORDERS@us-east"
	held, err := p.ReadCopy(p.t.Context(), p.nodes["eu-west-1"].Region, log)
	if err != nil {
		p.t.Fatal(err)
	}
	first := uint64(held.Epochs.Latest().First)
	for offset := range p.ledger(pairNodes[:2])[log] {
		if offset >= first {
			p.t.Fatalf("I4: a former master used offset %d, but the current epoch starts at %d", offset, first)
		}
	}
}
