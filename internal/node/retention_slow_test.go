//go:build slow

package node_test

import (
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/testkit/must"
)

func TestSlowRetentionWaitsAfterAChangeOfLeader(t *testing.T) {
	t.Parallel()
	for name, brokers := range map[string]int{"master and slave": 2, "cluster": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, usEast, writer := newMixedDeployment(t, brokers, keepTen)
			first := writer()
			awaitAck(t, w.client(first), startTimeout)
			w.createBilling(first)
			w.publish(w.client(first), 30)
			must.NoError(t, w.nextMessage(w.client(first), orders.Stream(), "BILLING").Ack())
			w.awaitFirst(orders, 2, usEast...)

			if brokers == 3 {
				w.moveLead(orders, first)
			}
			w.stop(first)
			next := usEast[0]
			if next == first {
				next = usEast[1]
			}
			if brokers == 3 {
				w.moveLead(orders, next)
			}
			w.awaitHold(next, "group BILLING")
			w.awaitFirst(orders, 2, next, "eu-west")
			w.mustExecute(next, api.DeleteGroupRequest{Name: "BILLING"})
			w.awaitEntries(next, 10)
		})
	}
}
