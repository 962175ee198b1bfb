package broker

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/server/embedded"
	"geomq/geo"
	"geomq/internal/testkit"
)

// The brokers switch to TLS one at a time. While one is down, a write succeeds only if the other two are connected.
func TestRollingSwitchToTLS(t *testing.T) {
	t.Parallel()
	identity, cfgs := brokersIdentity(t), clusterConfigs(t)
	brokers := openBrokers(t, cfgs)
	if _, err := brokers[0].OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	published := 0
	publish := func(at *Broker, when string) {
		t.Helper()
		nc, err := testkit.Connect(at.engine.LocalURL(), embedded.Secure(at.engine.LocalTLS()))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		js, err := nc.JetStream(nats.MaxWait(testkit.RequestTimeout))
		if err != nil {
			t.Fatal(err)
		}
		await(t, func() bool {
			_, err = js.Publish("orders.a", []byte(when), nats.MsgId(when))
			return err == nil
		})
		published++
	}
	for _, optional := range []bool{true, false} {
		for i := range brokers {
			cfgs[i].Identity, cfgs[i].Verify, cfgs[i].Optional = identity, true, optional
			brokers[i].Close()
			publish(brokers[(i+1)%3], fmt.Sprintf("optional %t, without %d", optional, i))
			var err error
			if brokers[i], err = Open(deadline(t), cfgs[i]); err != nil {
				t.Fatal(err)
			}
			await(t, func() bool { return brokers[i].server().NumRemotes() == 2 })
			publish(brokers[i], fmt.Sprintf("optional %t, with %d", optional, i))
		}
	}
	l, err := brokers[2].Lookup(deadline(t), orders)
	if err != nil {
		t.Fatal(err)
	}
	readTo(t, l, 1, geo.Offset(published))
}
