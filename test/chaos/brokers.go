package chaos

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// routeViaGateway makes the clients of a master or slave connect through its gateway.
func routeViaGateway(s *site, c *configs.Config) *site {
	if len(c.Broker.Nodes) > 0 {
		own := s.Region
		s.direct, s.NATS = &own, "nats://"+c.Listen.Gateway
	}
	return s
}

// followMaster leads the links into a region to one of its nodes whenever that is the master, like a load balancer with a
// health check. It returns when ctx is cancelled.
func (r *Regions) followMaster(ctx context.Context, s *site) {
	for sys.Sleep(ctx, 200*time.Millisecond) {
		if _, err := lab.Get(ctx, insecureClient, s.Admin+"/readyz"); err != nil {
			continue
		}
		for route, proxy := range r.paths {
			if route.source == s.region {
				proxy.Retarget(strings.TrimPrefix(s.direct.NATS, "nats://"))
			}
		}
	}
}

// Slaves returns the direct addresses of all masters and slaves.
func (r *Regions) Slaves() []Region {
	var all []Region
	for _, s := range r.sites {
		if s.direct != nil {
			all = append(all, *s.direct)
		}
	}
	return all
}

// Nodes returns the names of a region's brokers, as accepted by Kill and the other fault methods.
func (r *Regions) Nodes(region string) []string {
	var names []string
	for _, s := range r.sites {
		if s.region == region {
			names = append(names, s.Name)
		}
	}
	return names
}

// Master returns the node that leads the log of a multi-broker region.
func (r *Regions) Master(t testing.TB, region string) string {
	t.Helper()
	var leader string
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		var err error
		leader, err = r.leader(ctx, region)
		return err
	})
	return leader
}

func (r *Regions) leader(ctx context.Context, region string) (string, error) {
	for _, s := range r.sites {
		if s.region != region || !s.up {
			continue
		}
		return leaderAt(ctx, s.Region, region)
	}
	return "", errors.New("no broker of " + region + " runs")
}

// leaderAt asks a broker which node leads the log of a multi-broker region.
func leaderAt(ctx context.Context, broker Region, region string) (string, error) {
	nc, err := nats.Connect(broker.NATS)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return "", err
	}
	log, err := js.Stream(ctx, stream(region))
	if err != nil {
		return "", err
	}
	if cluster := log.CachedInfo().Cluster; cluster != nil && cluster.Leader != "" {
		return cluster.Leader, nil
	}
	return "", errors.New("no leader for the log of " + region)
}
