package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// A streamServer is geomq or plain NATS with a stream ORDERS. Its first processes are the brokers of the client's region.
type streamServer struct {
	*system
	client *natsClient
	nodes  []*lab.Node // of geomq
}

// streamBinaries returns the versions of geomq, and plain NATS.
func (o options) streamBinaries() []binary {
	if o.alone {
		return o.binaries()
	}
	return append(o.binaries(), binary{name: "Plain NATS", role: peer, program: o.geomq})
}

// startStreamServer starts a region with that many brokers. geomq has two more regions with one broker each, and its client fails
// over to the first of them. configure may be nil.
func startStreamServer(ctx context.Context, s *session, b binary, brokers int, configure func(*configs.Config) error) (streamServer, error) {
	if b.role == peer {
		return startPlainNATS(ctx, s, b, brokers)
	}
	topology := lab.Topology{Regions: []geo.Region{originRegion, replicaRegion, thirdRegion}, BrokersIn: map[geo.Region]int{originRegion: brokers}}
	if b.oneRegion {
		topology.Regions = topology.Regions[:1]
	}
	d, err := s.deploy(ctx, b, topology, configure)
	if err != nil {
		return streamServer{}, err
	}
	addresses := d.nodes[0].NATS
	if !b.oneRegion {
		addresses += "," + d.nodes[brokers].NATS
	}
	client, err := s.connect(ctx, addresses)
	return streamServer{d.system, client, d.nodes}, err
}

// startPlainNATS runs the version of nats-server that geomq embeds, without any of geomq's code in the data path.
func startPlainNATS(ctx context.Context, s *session, b binary, brokers int) (streamServer, error) {
	addresses := make([]string, brokers)
	routes := make([]string, brokers)
	for i := range brokers {
		if err := sys.ReserveAddresses(&addresses[i], &routes[i]); err != nil {
			return streamServer{}, err
		}
	}
	var processes []*lab.Process
	var dirs []string
	for i := range brokers {
		name := fmt.Sprint("nats-", i+1)
		data := filepath.Join(s.dir, name)
		store := fmt.Sprintf("store_dir: %q", data)
		if b.syncsAlways {
			store += ", sync_interval: always"
		}
		config := fmt.Appendf(nil, "server_name: %s\nlisten: %q\njetstream {%s}\n", name, addresses[i], store)
		if brokers > 1 {
			config = fmt.Appendf(config, "cluster {name: plain, listen: %q, routes: [nats://%s]}\n", routes[i], strings.Join(routes, ", nats://"))
		}
		if err := os.WriteFile(data+".conf", config, 0o644); err != nil {
			return streamServer{}, err
		}
		// Setting GOGC to its default disables geomq's heap pacer.
		process, err := lab.Start("env", "GOGC=100", b.program, "bench", "nats-server", data+".conf")
		if err != nil {
			return streamServer{}, err
		}
		s.onClose(process.Kill)
		processes = append(processes, process)
		dirs = append(dirs, data)
	}
	client, err := s.connect(ctx, addresses[0])
	if err != nil {
		return streamServer{}, err
	}
	err = retry(ctx, requestTimeout, func(ctx context.Context) error {
		_, err := client.CreateStream(ctx, jetstream.StreamConfig{Name: lab.Log, Subjects: []string{lab.Topic}, Replicas: brokers})
		return err
	})
	return streamServer{s.addSystem(b.name, b.role, s.watch(processes, dirs)), client, nil}, err
}

// requestTimeout is the default of nats.go.
const requestTimeout = 5 * time.Second

// retry repeats a request with a timeout until it succeeds. A cluster without a leader does not answer.
func retry(ctx context.Context, timeout time.Duration, request func(context.Context) error) error {
	return lab.Until(ctx, turnTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return request(ctx)
	})
}
