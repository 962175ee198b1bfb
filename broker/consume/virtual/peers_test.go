package virtual

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
)

// election is a Catalog that names another leader at each call, until it reaches the last.
type election struct {
	Catalog
	leaders []string
}

func (e *election) Leader() string {
	leader := e.leaders[0]
	if len(e.leaders) > 1 {
		e.leaders = e.leaders[1:]
	}
	return leader
}

func TestRequestsAreForwardedToRunningBrokers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p := &peers{api: startJetStream(t), catalog: &election{leaders: []string{"failed", "", "elected"}}}
	err := rpc.Serve(ctx, p.api.Conn, "geomq.virtual."+brokerID("elected")+".api", rpc.InOrder, func(m *nats.Msg, r apiRequest) {
		rpc.Reply(m, []any{r.Forwarded, r.ToLeader})
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := p.toLeader(ctx, &apiRequest{}); fmt.Sprintf("%s", got) != "[1,true]" {
		t.Errorf("the new leader received %s, want one hop to the leader; error: %v", got, err)
	}
	if _, err := p.toLeader(ctx, &apiRequest{Forwarded: maxForwards}); err == nil {
		t.Error("a request was forwarded beyond the limit")
	}
	if _, err := p.toOwner(ctx, brokerID("failed"), &apiRequest{}); !jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		t.Errorf("the consumer of a failed broker: got %v, want consumer not found", err)
	}
}

func (*election) Declaration(string) []byte { return []byte(`{"description":"old"}`) }

// A broker of a cluster also knows no leader if the leader's report is late. It must not acknowledge the update and drop it.
func TestOnlyASlaveSkipsADeclaration(t *testing.T) {
	for name, c := range map[string]struct{ standalone, want bool }{
		"slave":                    {standalone: true, want: false},
		"cluster without a leader": {standalone: false, want: true},
	} {
		s := &streamAPI{api: &jsapi.Client{}, catalog: &election{leaders: []string{""}}}
		s.api.Standalone = c.standalone
		if got := s.mustRecord(&apiRequest{}, []byte(`{"description":"new"}`)); got != c.want {
			t.Errorf("%s: mustRecord is %t", name, got)
		}
	}
}
