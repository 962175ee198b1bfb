package rocketmq

import (
	"bytes"
	"compress/zlib"
	"maps"
	"net/netip"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

func TestPropertiesSurviveTheLog(t *testing.T) {
	names := rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"TAGS", "Nats-Expected-Stream", "nats-rollup", "Deliver-At", "Commit", "Rmq-Origin", "Status"}))
	rapid.Check(t, func(t *rapid.T) {
		want := remoting.Fields(rapid.MapOf(names, rapid.String()).Draw(t, "properties"))
		orders := topic{name: "orders", prefix: "rmq.orders."}
		out := toLog(&orders, orders.address(want[propertyTag], 0), &remoting.Message{Properties: want, Flag: -3, BornHost: netip.MustParseAddrPort("[::1]:5")}, "")
		for name, values := range out.header.asMap() {
			if name != headerOrigin && name != headerProperties && name != entry.MessageID && isReserved(name) || strings.ContainsAny(name+values[0], "\r\n") {
				t.Fatalf("a property became the header %q: %q", name, values)
			}
		}
		got := fromLog(orders, &stored{stream: "RMQ@us-east", subject: out.subject, header: parseHeader(nil, string(out.header.appendBlock(nil)))})
		want[propertyRegion] = "us-east"
		if !maps.Equal(got.Properties, want) || got.Flag != -3 {
			t.Fatalf("got %q with flag %d", got.Properties, got.Flag)
		}
	})
}

func TestSubjectSelectsTheQueue(t *testing.T) {
	for _, spread := range []geo.Spread{{Queues: 8, Key: 4}, {Queues: 5}, {Queues: 3, Header: "Key"}} {
		for queue := range 2 * spread.Queues { // a route may repeat a region's queues
			orders := &topic{prefix: "rmq.orders.", spread: spread}
			out := toLog(orders, orders.address("a.b", queue), &remoting.Message{}, "")
			got, _ := spread.Of(out.subject)
			if spread.Header != "" {
				got = spread.OfKey([]byte(out.header.get("Key")))
			}
			if int(got) != queue%spread.Queues || orders.logQueue(&out, 0) != got {
				t.Errorf("%s: %s is in queue %d, not %d", spread, out.subject, got, queue)
			}
		}
	}
}

func TestOnlySmallBodiesAreDecompressed(t *testing.T) {
	for size, wantFlags := range map[int]int32{maxInflated: 0, 100 << 20: remoting.Compressed} {
		var compressed bytes.Buffer
		w, _ := zlib.NewWriterLevel(&compressed, zlib.BestSpeed)
		_, _ = w.Write(make([]byte, size))
		_ = w.Close()
		body, flags := inflate(&remoting.Message{Body: compressed.Bytes(), SysFlag: remoting.Compressed})
		if flags != wantFlags || flags == 0 && len(body) != size || flags != 0 && !bytes.Equal(body, compressed.Bytes()) {
			t.Errorf("%d bytes became %d with flags %d", size, len(body), flags)
		}
	}
}

func TestGroupNamesAreValidAndDistinct(t *testing.T) {
	seen := map[string]bool{}
	names := []string{"a", "a-", "-a", "a--a", "a%", "a|", "订单", strings.Repeat("a", 31), strings.Repeat("a", 32), strings.Repeat("a", 255)}
	for _, consumers := range names {
		for _, topic := range names {
			name := groupName(consumers, topic)
			if err := group.CheckName(name); err != nil || seen[name] || strings.Count(name, groupSeparator) != 1 {
				t.Errorf("%q on %q is %s: %v", consumers, topic, name, err)
			}
			seen[name] = true
		}
	}
}
