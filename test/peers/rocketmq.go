package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

const (
	syncSends    workload = "Synchronous sends from 64 threads"
	asyncSends   workload = "Asynchronous sends, 256 in flight"
	batchSends   workload = "Batches of 100 from 8 threads"
	pushConsumer workload = "A push consumer reads a backlog"
)

var growthRow = row{label: "CPU per send, afterwards divided by at the start", decimals: 2}

const (
	// singleSendsPercent is the share of a backlog that is sent synchronously, and also the share that is sent
	// asynchronously. The rest is sent in batches.
	singleSendsPercent = 15
	volumeTopic        = "volume"
)

// A remotingServer is geomq or RocketMQ, as the Java client sees it.
type remotingServer struct {
	*system
	client     *javaClient
	nameServer string
}

func compareRocketMQ(flush configs.Flush, copies int) func(context.Context, *session) error {
	return func(ctx context.Context, s *session) error {
		all, err := startRemotingServers(ctx, s, flush, copies)
		if err != nil {
			return err
		}
		return alternate(ctx, s, all, remotingServer.sendAndConsume)
	}
}

// sendAndConsume fills a new topic in three ways, and reads it with a new group.
func (r remotingServer) sendAndConsume(ctx context.Context, t turn) error {
	topic := fmt.Sprint("round", t.round+t.session.warmUp)
	if _, err := r.call(ctx, "create", topic); err != nil {
		return err
	}
	backlog := t.session.events
	singles := backlog * singleSendsPercent / 100
	if err := r.measureSends(ctx, t, syncSends, "sync", topic, singles); err != nil {
		return err
	}
	if err := r.measureSends(ctx, t, asyncSends, "async", topic, singles); err != nil {
		return err
	}
	if err := r.measureSends(ctx, t, batchSends, "batch", topic, backlog-2*singles); err != nil {
		return err
	}
	consume := func() (float64, error) { return r.call(ctx, "consume", topic) }
	if err := t.throughput(ctx, backlog, consume, pushConsumer); err != nil {
		return err
	}
	_, err := r.call(ctx, "checkPosition", topic)
	return err
}

func (r remotingServer) measureSends(ctx context.Context, t turn, w workload, method, topic string, count int) error {
	send := func() (float64, error) { return r.send(ctx, method, topic, count) }
	return t.throughput(ctx, count, send, w)
}

// send returns the messages per second.
func (r remotingServer) send(ctx context.Context, method, topic string, count int) (float64, error) {
	r.messages += count
	return r.call(ctx, method, topic, count)
}

func (r remotingServer) call(ctx context.Context, command string, args ...any) (float64, error) {
	return r.client.call(ctx, append([]any{command, r.nameServer}, args...)...)
}

// compareVolume measures synchronous sends before and after it stores many messages.
func compareVolume(ctx context.Context, s *session) error {
	all, err := startRemotingServers(ctx, s, configs.FlushAsync, 1)
	if err != nil {
		return err
	}
	measure := func(w workload) error {
		return alternate(ctx, s, all, func(r remotingServer, ctx context.Context, t turn) error {
			return r.measureSends(ctx, t, w, "sync", volumeTopic, s.events*singleSendsPercent/100)
		})
	}
	before := workload("Synchronous sends at the start")
	after := workload(fmt.Sprintf("The same after %s messages", formatNumber(float64(s.volume), 0)))

	for _, r := range all {
		if _, err := r.call(ctx, "create", volumeTopic); err != nil {
			return err
		}
		r.warmUp = s.warmUp // these rounds are short, and a cold client would raise the cost at the start
	}
	if err := measure(before); err != nil {
		return err
	}
	for _, r := range all {
		if err := r.fill(ctx, s); err != nil {
			return err
		}
	}
	if err := measure(after); err != nil {
		return err
	}
	for _, r := range all {
		if _, err := r.call(ctx, "checkCount", volumeTopic); err != nil {
			return err
		}
		cpuBefore := median(s.results.values[cell{r.name, before.cpuRow()}])
		cpuAfter := median(s.results.values[cell{r.name, after.cpuRow()}])
		s.record(r.system, growthRow, cpuAfter/cpuBefore)
	}
	return nil
}

// fill sends batches until the server has the volume. Each send has a timeout in the client.
func (r remotingServer) fill(ctx context.Context, s *session) error {
	if missing := s.volume - r.messages; missing > 0 {
		if _, err := r.send(ctx, "batch", volumeTopic, missing); err != nil {
			return err
		}
	}
	r.warmUp = 0
	return turn{session: s, system: r.system}.settle(ctx)
}

// startRemotingServers starts each system with four queues and a broker for each copy, and one client for all of them.
func startRemotingServers(ctx context.Context, s *session, flush configs.Flush, copies int) ([]remotingServer, error) {
	java, err := installRocketMQ(ctx, s)
	if err != nil {
		return nil, err
	}
	client, err := java.startClient(ctx, "RemotingClient")
	if err != nil {
		return nil, err
	}

	var all []remotingServer
	for _, b := range s.binaries() {
		d, err := s.deploy(ctx, b, lab.Topology{Regions: []geo.Region{originRegion}, Brokers: copies}, func(c *configs.Config) error {
			c.Logs = []configs.Log{{Name: "RMQ", Topics: []geo.Topic{"rmq.>"}, Queues: 4, Key: configs.Key{Token: 4}, Flush: flush}}
			return sys.ReserveAddresses(&c.Listen.RocketMQ)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, remotingServer{d.system, client, d.nodes[0].Config.Listen.RocketMQ})
	}
	if s.alone {
		return all, nil
	}

	for _, java := range java.perHeap() {
		brokers, nameServer, err := startRocketMQ(ctx, java, flush, copies)
		if err != nil {
			return nil, err
		}
		var stores []string
		for _, broker := range brokers {
			stores = append(stores, filepath.Join(broker.Cmd.Dir, "store"))
		}
		rocketMQ := s.addSystem(java.systemName("RocketMQ"), peer, s.watch(brokers, stores))
		rocketMQ.warmUp = s.warmUp
		all = append(all, remotingServer{rocketMQ, client, nameServer})
	}
	return all, nil
}

// startRocketMQ starts a master, whose JVM also runs the name server, and a slave for each further copy.
func startRocketMQ(ctx context.Context, java javaRuntime, flush configs.Flush, copies int) (brokers []*lab.Process, nameServer string, err error) {
	for id := range copies {
		args := []string{"TunedBroker", string(flush)}
		switch {
		case id > 0:
			args = append(args, "slave", nameServer, strconv.Itoa(id))
		case copies > 1:
			args = append(args, "master")
		}
		broker, err := java.startServer(ctx, fmt.Sprintf("rocketmq-%d-", id), args...)
		if err != nil {
			return nil, "", err
		}
		if nameServer, err = awaitNameServer(ctx, broker); err != nil {
			return nil, "", err
		}
		brokers = append(brokers, broker)
	}
	return brokers, nameServer, nil
}

func installRocketMQ(ctx context.Context, s *session) (javaRuntime, error) {
	java, err := s.installJava(ctx, "rocketmq", "../rocketmq/java/.installed/v5")
	if err != nil {
		return java, err
	}
	// Every client and the broker get their name server's address. RocketMQ's code would look one up on the internet if
	// it had none, so the default is a reserved port on which nothing listens.
	var unused string
	if err := sys.ReserveAddresses(&unused); err != nil {
		return java, err
	}
	java = java.with("-Drocketmq.namesrv.addr="+unused, "-Drocketmq.namesrv.domain="+unused, "-Drocketmq.home.dir="+s.dir)
	for _, pkg := range []string{"java.nio", "sun.nio.ch", "jdk.internal.misc", "jdk.internal.ref"} {
		java = java.with("--add-opens=java.base/" + pkg + "=ALL-UNNAMED") // for the broker's mapped files
	}
	return java, nil
}

var readyLine = regexp.MustCompile(`ready (\S+)\n`)

func awaitNameServer(ctx context.Context, broker *lab.Process) (address string, err error) {
	err = lab.Within(ctx, "start RocketMQ", func(context.Context) error {
		match := readyLine.FindStringSubmatch(broker.Output())
		if match == nil {
			return errors.New("it is not ready; last output:\n" + broker.ShortOutput())
		}
		address = match[1]
		return nil
	})
	return address, err
}
