//go:build slow

package chaos

import (
	"context"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

func TestSlowDeploymentReplicatesOverTLSThroughProxies(t *testing.T) {
	parallel.Deploy(t, 4)
	d := must.Get(lab.NewDeployment(lab.Options{
		Topology: lab.Topology{Regions: []geo.Region{"us-east", "eu-west"}, BrokersIn: map[geo.Region]int{"us-east": 3}},
		Program:  testkit.Binary(t), Dir: t.TempDir(), TLS: true, Proxy: true,
	}))(t)
	defer d.Close()
	path := d.Proxies[lab.Route{Sink: "eu-west", Source: "us-east"}].Open(20 * time.Millisecond)
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	origin := connect(t, Region{NATS: d.Nodes[1].NATS, Secure: d.ClientTLS})
	replica := connect(t, Region{NATS: d.Nodes[3].NATS, Secure: d.ClientTLS})
	ack := must.Get(origin.Publish(t.Context(), "orders.created", nil))(t)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		s, err := replica.Stream(ctx, ack.Stream)
		if err == nil {
			_, err = s.GetMsg(ctx, ack.Sequence)
		}
		return err
	})
	if path.Bytes() == 0 {
		t.Error("the link bypassed the proxy")
	}
	for _, n := range d.Nodes {
		if u := must.Get(n.Usage(t.Context()))(t); u.CPU == 0 || u.Memory < 1<<20 || u.Memory > 1<<30 {
			t.Errorf("implausible usage of %s: %+v", n.Name, u)
		}
	}
}

// mustRun runs geomq and fails the test unless it exits with 0.
func mustRun(t *testing.T, args ...string) {
	t.Helper()
	if out, code := testkit.Run(t, args...); code != 0 {
		t.Fatalf("geomq %s exited with code %d:\n%s", strings.Join(args, " "), code, out)
	}
}
