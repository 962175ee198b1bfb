package node_test

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/confirm"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// requestConfirm sends a confirmation request as a plain NATS client.
func (w *deployment) requestConfirm(region geo.Region, stream, request string) confirm.Answer {
	w.t.Helper()
	nc, err := testkit.Connect(w.nodes[region].NATS())
	if err != nil {
		w.t.Fatal(err)
	}
	defer nc.Close()
	reply, err := nc.Request("geomq.confirm."+stream, []byte(request), 30*time.Second)
	if err != nil {
		w.t.Fatalf("query %s about %s: %v", region, stream, err)
	}
	var answer confirm.Answer
	if err := json.Unmarshal(reply.Data, &answer); err != nil {
		w.t.Fatalf("%s: %v", reply.Data, err)
	}
	return answer
}

func confirmStates(a confirm.Answer) map[geo.Region]confirm.State {
	states := map[geo.Region]confirm.State{}
	for _, h := range a.Regions {
		states[h.Region] = h.State
	}
	return states
}

// Other regions confirm a message and report whether it is flushed. A stopped region is reported as unreachable.
func TestOtherRegionsConfirmMessage(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		if c.Region != "ap-south" {
			c.Logs[0].Flush = configs.FlushAsync
		}
	}, "us-east", "eu-west", "ap-south")
	js := w.client("us-east")
	ack, err := js.Publish(t.Context(), "orders.x", []byte("pay"))
	if err != nil {
		t.Fatal(err)
	}
	both := w.requestConfirm("us-east", ack.Stream, `{"offset": 1, "regions": 2, "timeout": "30s"}`)
	if got := confirmStates(both); !both.Confirmed || got["eu-west"] != confirm.Held || got["ap-south"] != confirm.Flushed || len(both.Digest) != 32 {
		t.Fatalf("%+v", both)
	}
	if there := w.requestConfirm("eu-west", ack.Stream, `{"offset": 1, "regions": 2, "timeout": "30s"}`); !there.Confirmed || there.Digest != both.Digest {
		t.Errorf("queried in another region: %+v, want %+v", there, both)
	}

	w.stop("ap-south")
	if ack, err = js.Publish(t.Context(), "orders.x", []byte("pay again")); err != nil {
		t.Fatal(err)
	}
	if one := w.requestConfirm("us-east", ack.Stream, "2"); !one.Confirmed || confirmStates(one)["eu-west"] != confirm.Held {
		t.Errorf("one region is enough: %+v", one)
	}
	two := w.requestConfirm("us-east", ack.Stream, `{"offset": 2, "regions": 2, "timeout": "1500ms"}`)
	if got := confirmStates(two); two.Confirmed || got["eu-west"] != confirm.Held || got["ap-south"] != confirm.Silent {
		t.Errorf("one region is down: %+v", two)
	}
	if later := w.requestConfirm("us-east", ack.Stream, `{"offset": 3, "timeout": "1500ms"}`); later.Confirmed || confirmStates(later)["eu-west"] != confirm.Behind {
		t.Errorf("a future offset: %+v", later)
	}
	for stream, request := range map[string]string{ack.Stream: "?", "BILLS@us-east": "1", "GEOMQ@us-east": "1", "ORDERS@eu-west": `{"offset":1,"regions":3}`} {
		if wrong := w.requestConfirm("us-east", stream, request); wrong.Error == "" || wrong.Confirmed {
			t.Errorf("%s, %s: %+v", stream, request, wrong)
		}
	}
}

// TestConfirmLatency measures the latency that waiting for one other region adds.
func TestConfirmLatency(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	nc := js.Conn()
	var took []time.Duration
	for range 200 {
		ack, err := js.Publish(t.Context(), "orders.x", []byte("pay"))
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), testkit.RequestTimeout)
		request, _ := json.Marshal(confirm.Request{Offset: geo.Offset(ack.Sequence)})
		reply, err := nc.RequestWithContext(ctx, confirm.Subject(ack.Stream), request)
		cancel()
		var answer confirm.Answer
		if err != nil || json.Unmarshal(reply.Data, &answer) != nil || !answer.Confirmed {
			t.Fatalf("%v, %+v", err, answer)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	t.Logf("after the acknowledgement: p50 %s, p99 %s", took[len(took)/2], took[len(took)*99/100])
	if median := took[len(took)/2]; median > 500*time.Millisecond {
		t.Errorf("the median is %s", median)
	}
}
