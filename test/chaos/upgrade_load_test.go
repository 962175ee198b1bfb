//go:build slow && load

package chaos

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

var (
	upgradeMegabytes = flag.Int("upgrade.megabytes", 300, "the size of the log in TestSlowUpgradeOfLargeLog")
	upgradeEvents    = flag.String("upgrade.events", "", "a `file` whose slices are the bodies in TestSlowUpgradeOfLargeLog, instead of generated events")
)

const (
	largeBodyBytes = 4000
	// largeTimeout limits each step, whose duration depends on the size.
	largeTimeout = 20 * time.Minute
)

// The previous release generates a deployment, and fills the log of its cluster. Both regions are then upgraded while producers and a
// group run. Every acknowledged message must keep its offset and body in both regions, and the group must process it.
func TestSlowUpgradeOfLargeLog(t *testing.T) {
	g := generateWithPreviousRelease(t)
	events := loadEvents(t)
	sources := []*numberedSource{{region: "east", events: events}, {region: "west", events: events}}
	clients := map[string]jetstream.JetStream{}
	var group processedIDs
	for _, s := range sources {
		clients[s.region] = g.dialNodes(s.region)
		group.join(t, clients[s.region])
	}
	began := time.Now()
	sources[0].fill(t, clients["east"], *upgradeMegabytes*1e6/largeBodyBytes)
	t.Logf("published %d MB in %s", *upgradeMegabytes, time.Since(began).Round(time.Second))

	producing, stop := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	defer producers.Wait()
	defer stop()
	for _, s := range sources {
		producers.Go(func() { s.produce(producing, clients[s.region]) })
	}
	g.binary = testkit.Binary(t)
	for _, region := range []string{"office", "east", "west"} {
		g.upgradeRegion(region)
	}
	stop()
	producers.Wait()

	for _, s := range sources {
		for _, js := range clients {
			s.checkLog(t, js)
		}
		testkit.Await(t, largeTimeout, func(context.Context) error { return group.checkHas(s) })
	}
	testkit.Await(t, largeTimeout, func(context.Context) error { return g.try("verify") })
}

// generateWithPreviousRelease starts east with three brokers, west with one, and a witness. Unlike the volumes of startGenerated, their
// directories can be of any size.
func generateWithPreviousRelease(t *testing.T) *generated {
	testkit.NeedLoopbackRange(t)
	parallel.Deploy(t, 5)
	g := &generated{t: t, dir: parallel.OnDisk(t), subnet: fmt.Sprintf("127.%d.%d", 1+rand.N(250), rand.N(250))}
	g.binary = testkit.Released(t, testkit.PreviousRelease)
	generate := exec.Command(g.binary, "init", "--dir", g.path(), "--log", "ORDERS=orders.>",
		"--region", "east="+g.host(11)+","+g.host(12)+","+g.host(13), "--region", "west="+g.host(21), "--witness", "office="+g.host(31))
	if out, err := generate.CombinedOutput(); err != nil {
		t.Fatalf("geomq init: %v\n%s", err, out)
	}
	g.mustRun("cert", "billing", "--dir", "deployment/authority")
	g.mustRun("user", "add", "operator", "--certificate", "CN=operator", "--admin", "admin", "--file", "users.yaml")
	users := filepath.Join(g.dir, "users.yaml")
	g.editFile(users, func(text string) string { return strings.Replace(text, "unlisted: refuse", "unlisted: allow", 1) })
	for name, host := range map[string]int{"east-1": 11, "east-2": 12, "east-3": 13, "west-1": 21, "office-1": 31} {
		config := g.path(name, "geomq.yaml")
		g.editFile(config, func(text string) string { return text + "users_file: " + users + "\n" })
		region, _, _ := strings.Cut(name, "-")
		s := &daemon{name: name, region: region, host: g.host(host), args: []string{"server", "-c", config, "--data", filepath.Join(g.dir, name)}}
		g.servers = append(g.servers, s)
		g.start(s)
	}
	t.Cleanup(g.dumpLogs)
	return g
}

func loadEvents(t *testing.T) (events []byte) {
	if *upgradeEvents != "" {
		return must.Get(os.ReadFile(*upgradeEvents))(t)
	}
	for len(events) < 4<<20 {
		events = fmt.Appendf(events, `{"order":%d,"customer":"%x","cents":%d,"state":"created"}`+"\n", len(events), rand.Uint32(), rand.N(100_000))
	}
	return events
}

// dialNodes connects to the nodes of a region, and waits for the log.
func (g *generated) dialNodes(region string) jetstream.JetStream {
	var urls []string
	for _, s := range g.nodes(region) {
		urls = append(urls, "tls://"+s.address())
	}
	nc := must.Get(nats.Connect(strings.Join(urls, ","), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.RootCAs(g.path("authority", "ca.crt")),
		nats.ClientCert(g.path("authority", "billing.crt"), g.path("authority", "billing.key"))))(g.t)
	g.t.Cleanup(nc.Close)
	js := must.Get(jetstream.New(nc))(g.t)
	testkit.Await(g.t, largeTimeout, func(context.Context) error {
		_, err := js.Stream(g.t.Context(), "ORDERS@"+region)
		return err
	})
	return js
}

// upgradeRegion follows the manual, and logs how long the region was stopped.
func (g *generated) upgradeRegion(region string) {
	t := g.t
	operate := func(args ...string) {
		if region != "office" {
			testkit.Await(t, largeTimeout, func(context.Context) error { return g.try(append(args, region, "--yes")...) })
		}
	}
	operate("region", "drain")
	for _, s := range g.nodes(region) {
		s.process.Interrupt()
	}
	began := time.Now()
	for _, s := range g.nodes(region) {
		g.start(s)
	}
	for _, s := range g.nodes(region) {
		must.WaitFor(t, largeTimeout, s.name+" is up", func() bool { return s.process.Ended() || strings.Contains(s.process.Output(), "node is up") })
		for line := range strings.Lines(s.process.Output()) {
			if strings.Contains(line, "earlier release") || strings.Contains(line, "megabytes=") {
				t.Log(strings.TrimSpace(line))
			}
		}
		if s.process.Ended() {
			t.Fatalf("%s has exited", s.name)
		}
	}
	t.Logf("%s was up after %s", region, time.Since(began).Round(time.Second))
	operate("failback")
}

// numberedSource publishes the messages of a region. A message's number determines its ID and body.
type numberedSource struct {
	region string
	events []byte
	// offsets has the offset of each acknowledged message. Only its first pipelined ones may have been reordered by retries.
	offsets   []uint64
	pipelined int
}

func (s *numberedSource) message(n int) *nats.Msg {
	from := n * largeBodyBytes % (len(s.events) - largeBodyBytes)
	return &nats.Msg{Subject: "orders.created", Header: nats.Header{jetstream.MsgIDHeader: {s.id(n)}}, Data: s.events[from : from+largeBodyBytes]}
}

func (s *numberedSource) id(n int) string { return s.region + "-" + strconv.Itoa(n) }

// publish returns the offset of a message, or 0 if ctx has ended first.
func (s *numberedSource) publish(ctx context.Context, js jetstream.JetStream, n int) uint64 {
	for {
		trying, cancel := context.WithTimeout(ctx, 5*time.Second)
		ack, err := js.PublishMsg(trying, s.message(n))
		cancel()
		if err == nil {
			return ack.Sequence
		}
		if !sys.Sleep(ctx, 100*time.Millisecond) {
			return 0
		}
	}
}

// fill publishes many messages at once.
func (s *numberedSource) fill(t *testing.T, js jetstream.JetStream, count int) {
	const workers = 256
	s.offsets = make([]uint64, count)
	s.pipelined = count
	var running sync.WaitGroup
	for first := range workers {
		running.Go(func() {
			for n := first; n < count; n += workers {
				s.offsets[n] = s.publish(t.Context(), js, n)
			}
		})
	}
	running.Wait()
}

// produce publishes one message at a time until ctx is cancelled.
func (s *numberedSource) produce(ctx context.Context, js jetstream.JetStream) {
	for sys.Sleep(ctx, 5*time.Millisecond) {
		if offset := s.publish(ctx, js, len(s.offsets)); offset > 0 {
			s.offsets = append(s.offsets, offset)
		}
	}
}

// checkLog reads a region's copy of the log.
func (s *numberedSource) checkLog(t *testing.T, js jetstream.JetStream) {
	t.Helper()
	numbers := map[uint64]int{}
	for n, offset := range s.offsets {
		numbers[offset] = n
		if n > s.pipelined && offset <= s.offsets[n-1] {
			t.Fatalf("%s has the offset %d, and its predecessor %d", s.id(n), offset, s.offsets[n-1])
		}
	}
	if len(numbers) != len(s.offsets) || len(s.offsets) == s.pipelined {
		t.Fatalf("%d messages of %s have %d offsets, and %d were published before the upgrade", len(s.offsets), s.region, len(numbers), s.pipelined)
	}
	var reader jetstream.Consumer
	testkit.Await(t, largeTimeout, func(context.Context) (err error) {
		reader, err = js.OrderedConsumer(t.Context(), "ORDERS@"+s.region, jetstream.OrderedConsumerConfig{})
		return err
	})
	deliveries := must.Get(reader.Messages())(t)
	defer deliveries.Stop()
	for previous := uint64(0); len(numbers) > 0; {
		m, err := deliveries.Next(jetstream.NextMaxWait(2 * time.Minute))
		if err != nil {
			t.Fatalf("%d messages of %s are missing after offset %d: %v", len(numbers), s.region, previous, err)
		}
		offset := must.Get(m.Metadata())(t).Sequence.Stream
		n, acknowledged := numbers[offset]
		if offset <= previous || (acknowledged && (idOf(m) != s.id(n) || !bytes.Equal(m.Data(), s.message(n).Data))) {
			t.Fatalf("offset %d of %s follows %d, and has %s instead of %s, or another body", offset, s.region, previous, idOf(m), s.id(n))
		}
		delete(numbers, offset)
		previous = offset
	}
	t.Logf("%s has all %d messages of %s", js.Conn().ConnectedServerName(), len(s.offsets), s.region)
}

// idOf returns the ID of a message, whose header a replica escapes.
func idOf(m jetstream.Msg) string {
	return m.Headers().Get(jetstream.MsgIDHeader) + m.Headers().Get("Gq-"+jetstream.MsgIDHeader)
}

// processedIDs has the IDs of the messages that a group has received.
type processedIDs struct{ ids sync.Map }

func (p *processedIDs) join(t *testing.T, js jetstream.JetStream) {
	var consumer jetstream.Consumer
	testkit.Await(t, largeTimeout, func(context.Context) (err error) {
		consumer, err = js.CreateOrUpdateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"})
		return err
	})
	consuming := must.Get(consumer.Consume(func(m jetstream.Msg) {
		p.ids.Store(idOf(m), nil)
		_ = m.Ack() // otherwise it is redelivered
	}))(t)
	t.Cleanup(consuming.Stop)
}

func (p *processedIDs) checkHas(s *numberedSource) error {
	for n := range s.offsets {
		if _, has := p.ids.Load(s.id(n)); !has {
			return fmt.Errorf("the group has not received %s", s.id(n))
		}
	}
	return nil
}
