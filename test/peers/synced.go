package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// compareLonePublishers publishes one message at a time to geomq, and to plain NATS with sync_interval: always. Each is one region,
// because the syncs of a replica on the same disk would delay the publisher.
func compareLonePublishers(brokers int) func(context.Context, *session) error {
	return func(ctx context.Context, s *session) error {
		var all []streamServer
		for _, b := range s.streamBinaries() {
			b.syncsAlways = true
			b.oneRegion = true
			server, err := startStreamServer(ctx, s, b, brokers, nil)
			if err != nil {
				return err
			}
			all = append(all, server)
		}
		return alternate(ctx, s, all, func(server streamServer, ctx context.Context, t turn) error {
			bodies := s.bodies[:s.events/100]
			server.messages += len(bodies)
			return t.publishing(ctx, len(bodies), publishAlone, func() error {
				_, err := publishSequentially(ctx, server.client, bodies)
				return err
			})
		})
	}
}

// slowSyncs is a script that runs a program, and delays each of its syncs by 5 ms. With -D, the program keeps the script's process.
const slowSyncs = `#!/bin/sh
exec strace -D -f --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_exit=5000 "$0.target" "$@"
`

// compareSlowDisks publishes to many logs in rotation, and to a deployment with one log.
func compareSlowDisks(ctx context.Context, s *session) error {
	script := filepath.Join(s.dir, "slow-geomq")
	target, err := filepath.Abs(s.geomq)
	if err != nil {
		return err
	}
	if err := os.Symlink(target, script+".target"); err != nil {
		return err
	}
	if err := os.WriteFile(script, []byte(slowSyncs), 0o755); err != nil {
		return err
	}
	all := []binary{{name: fmt.Sprint(s.logs, " logs"), role: subject, program: script}, {name: "One log", role: peer, program: script}}
	return inOwnDeployments(ctx, s, all, func(ctx context.Context, owner *session, b binary, round int) error {
		sized := s.options
		if b.role == peer {
			sized.logs = 1
			b.role = baseline // a peer would be plain NATS
		}
		server, err := startStreamServer(ctx, owner, b, clusterSize, sized.withLogs)
		if err != nil {
			return err
		}
		var subjects []string
		for i := range sized.logs * len(backlogSubjects) {
			subjects = append(subjects, fmt.Sprint(topicPrefix(i%sized.logs), "busy.", i/sized.logs))
		}
		t := turn{session: s, system: server.system, round: round}
		if err := t.settle(ctx); err != nil {
			return err
		}
		return t.publishing(ctx, s.events, publishPipelined, func() error { return server.client.publishAll(ctx, s.bodies[:s.events], subjects...) })
	})
}

// compareGateways publishes and consumes with mutual TLS through a standalone gateway.
func compareGateways(ctx context.Context, s *session) error {
	var all []*syncedRegion
	for _, b := range s.binaries() {
		d, err := s.launch(ctx, b, lab.Options{Topology: lab.Topology{Regions: []geo.Region{originRegion}}, TLS: true}, withSyncedLog)
		if err != nil {
			return err
		}
		var listen, admin string
		if err := sys.ReserveAddresses(&listen, &admin); err != nil {
			return err
		}
		files := d.clientFiles
		gateway, err := lab.Start("env", "GEOMQ_CERT="+files.Cert, "GEOMQ_KEY="+files.Key, "GEOMQ_CA="+files.CA,
			b.program, "gateway", "--region", string(originRegion), "--join", d.nodes[0].Admin, "--listen", listen, "--admin", admin)
		if err != nil {
			return err
		}
		s.onClose(gateway.Kill)
		client, err := s.connect(ctx, listen, nats.IgnoreDiscoveredServers(), nats.Secure(d.clientTLS))
		if err != nil {
			return fmt.Errorf("%w\n%s", err, gateway.ShortOutput())
		}
		all = append(all, &syncedRegion{deployment: d, clients: []*natsClient{client}})
	}
	return alternate(ctx, s, all, (*syncedRegion).publishAndConsume)
}
