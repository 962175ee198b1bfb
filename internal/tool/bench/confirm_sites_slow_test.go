//go:build slow && linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// startGeomq starts a region at each site, with default settings except for the option confirm.
func (t *siteTrial) startGeomq(ctx context.Context) (err error) {
	t.Deployment, err = lab.NewDeployment(lab.Options{
		Topology: lab.Topology{Regions: sites, BrokersIn: map[geo.Region]int{sourceRegion: t.cfg.Brokers}},
		Program:  t.cfg.Program, TLS: true, Proxy: true,
		Configure: func(c *configs.Config) {
			if t.side == confirmedLog {
				c.Logs[0].Confirm = configs.Confirm{Regions: 1}
			}
		},
	})
	if err != nil {
		return err
	}
	for _, proxy := range t.Proxies {
		proxy.Open(siteRoundTrip)
	}
	if err := (geomqSystem{t.trial}).start(ctx); err != nil {
		return err
	}
	for _, n := range t.Nodes[t.cfg.Brokers:] {
		replica, err := t.connect(ctx, n)
		if err != nil {
			return err
		}
		t.replicas = append(t.replicas, replica)
	}
	t.leader, err = t.connectLeader(ctx, sourceRegion)
	return err
}

// startStretched starts a cluster of plain NATS servers, one at each site, and a stream that the first one leads.
func (t *siteTrial) startStretched(ctx context.Context) (err error) {
	t.Deployment, err = lab.NewDeployment(lab.Options{Topology: lab.Topology{Regions: sites}, Program: t.cfg.Program, TLS: true})
	if err != nil {
		return err
	}
	var routes []string
	for _, n := range t.Nodes {
		proxy, err := lab.NewProxy(n.Config.Listen.Cluster)
		if err != nil {
			return err
		}
		proxy.Open(siteRoundTrip)
		t.Proxies[lab.Route{Source: n.Config.Region}] = proxy
		routes = append(routes, proxy.Addr())
	}
	for i, n := range t.Nodes {
		others := slices.Concat(routes[:i], routes[i+1:])
		if err := t.launchNative(n, stretchedConfig(n.Config, routes[i], others)); err != nil {
			return err
		}
	}
	if t.leader, err = t.connect(ctx, t.Nodes[0]); err != nil {
		return err
	}
	if err := lab.Within(ctx, "create the stream", t.placeStream); err != nil {
		return err
	}
	return t.awaitReplicas(ctx)
}

// stretchedConfig returns the configuration of a server. It advertises its proxy, so that discovered routes are delayed
// too. Routes are not compressed, because bandwidth is unlimited and compression would only cost CPU time.
func stretchedConfig(c *configs.Config, proxy string, routes []string) string {
	tls := nativeTLS(c)
	urls := `"nats-route://` + strings.Join(routes, `", "nats-route://`) + `"`
	text := fmt.Sprintf("server_name: %q\nlisten: %q\n%s\njetstream {store_dir: %q}\n", c.Node, c.Listen.NATS, tls, c.Data)
	return text + fmt.Sprintf("cluster {name: stretched, listen: %q, advertise: %q, routes: [%s], %s}\n", c.Listen.Cluster, proxy, urls, tls)
}

// placeStream creates the stretched stream, and returns nil if its leader is at the producer's site. Otherwise it
// requests that.
func (t *siteTrial) placeStream(ctx context.Context) error {
	stream, err := t.leader.CreateStream(ctx, jetstream.StreamConfig{Name: trialStream, Subjects: []string{lab.Topic}, Replicas: len(sites)})
	if err != nil {
		return err
	}
	leader := stream.CachedInfo().Cluster.Leader
	if leader == t.Nodes[0].Name {
		return nil
	}
	request := fmt.Appendf(nil, `{"placement": {"preferred": %q}}`, t.Nodes[0].Name)
	if _, err := t.leader.Conn().RequestWithContext(ctx, "$JS.API.STREAM.LEADER.STEPDOWN."+trialStream, request); err != nil {
		return err
	}
	sys.Sleep(ctx, 4*siteRoundTrip) // for the election
	return fmt.Errorf("its leader is %q", leader)
}

// awaitReplicas waits until every site has all published messages, and fails if one has more or fewer.
func (t *siteTrial) awaitReplicas(ctx context.Context) error {
	if t.side == stretchedStream {
		return lab.Within(ctx, "replicate the stream", t.checkFollowers)
	}
	for _, js := range append(t.replicas, t.leader) {
		if _, err := awaitStream(ctx, js, trialStream, t.published, replicaPollInterval); err != nil {
			return err
		}
	}
	return nil
}

// checkFollowers asks the leader of the stretched stream, because followers do not answer.
func (t *siteTrial) checkFollowers(ctx context.Context) error {
	stream, err := t.leader.Stream(ctx, trialStream)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if info.Cluster.Leader != t.Nodes[0].Name || len(info.Cluster.Replicas) != len(sites)-1 {
		return fmt.Errorf("its leader is %q, with %d followers", info.Cluster.Leader, len(info.Cluster.Replicas))
	}
	for _, follower := range info.Cluster.Replicas {
		if !follower.Current || follower.Lag > 0 {
			return fmt.Errorf("a follower lags: %+v", *follower)
		}
	}
	if t.published == 0 {
		return nil
	}
	return checkComplete(&info.State, trialStream, t.published)
}

// checkSealed returns nil if every region has the seals of all full blocks, which prove that the replicas are exact.
func (t *siteTrial) checkSealed(ctx context.Context) error {
	client, err := apiclient.NewSecureClient(t.Nodes[0].Admin, t.ClientTLS)
	if err != nil {
		return err
	}
	defer client.Close()
	status, err := client.Status(ctx, api.ScopeAll)
	if err != nil {
		return err
	}
	sealed := 0
	for _, log := range status.Logs {
		if log.Stream == trialStream && uint64(log.SealedTo)+geo.BlockSize > t.published {
			sealed++
		}
	}
	if sealed < len(sites) {
		return errors.New("a region is missing seals")
	}
	return nil
}
