package broker

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/store/storetest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys/membudget"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// directGet returns the responses to a direct get on ORDERS@us-east.
func directGet(t testing.TB, nc *nats.Conn, suffix, body string) (responses []*nats.Msg) {
	t.Helper()
	var request server.JSApiMsgGetRequest
	_ = json.Unmarshal([]byte(body), &request) // some are malformed
	inbox := must.Get(nc.SubscribeSync(nc.NewInbox()))(t)
	defer inbox.Unsubscribe()
	must.NoError(t, nc.PublishRequest("$JS.API.DIRECT.GET."+orders.Stream()+suffix, inbox.Subject, []byte(body)))
	for {
		m, err := inbox.NextMsg(testkit.RequestTimeout)
		if err != nil {
			t.Fatalf("direct get%s %s, after %d responses: %v", suffix, body, len(responses), err)
		}
		responses = append(responses, m)
		isBatch := request.Batch != 0 || len(request.MultiLastFor) > 0
		if !isBatch || m.Header.Get("Status") != "" {
			return responses
		}
	}
}

func printMessages(messages []*nats.Msg) string {
	var text strings.Builder
	for _, m := range messages {
		fmt.Fprintf(&text, "%q %q\n", m.Header, m.Data)
	}
	return text.String()
}

func apiResponse[T any](t testing.TB, nc *nats.Conn, endpoint, body string) (response T) {
	t.Helper()
	m := must.Get(nc.Request(jsapi.Prefix+endpoint, []byte(body), testkit.RequestTimeout))(t)
	must.NoError(t, json.Unmarshal(m.Data, &response))
	return response
}

// partOracle has a part with random messages, and a plain server whose stream has the same ones.
type partOracle struct {
	*testing.T
	random        *rand.Rand
	broker        *Broker
	client, plain *nats.Conn
	store         server.StreamStore // of the plain server
	times         []time.Time
}

// oracleSubjects is the number of distinct subjects that a partOracle publishes.
const oracleSubjects = 7

var oracleFilters = []string{"orders.a.0", "orders.b.1", "orders.rare", "orders.none", "orders.*.2", "orders.a.*", "orders.>", "*.*"}

func newPartOracle(t *testing.T, replica bool) *partOracle {
	o := &partOracle{T: t, random: rand.New(rand.NewPCG(testkit.Seed(t), 0)), broker: openBroker(t, testConfig(t, "us-east"))}
	entries := makeEntries(1, 900)
	for i := range entries {
		e := &entries[i]
		e.Subject = fmt.Appendf(nil, "orders.%c.%d", 'a'+o.random.IntN(2), o.random.IntN(3))
		e.Kept = time.Now().Add(time.Duration(i-len(entries)) * time.Second).UnixNano()
		e.Header = nil
		if i%3 == 0 {
			e.Header = fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\nColour: red\r\n\r\n", i)
		}
		if i%400 == 399 {
			e.Subject = []byte("orders.rare")
		}
	}
	if replica {
		appendAll(t, openReplica(t, o.broker, 1), logstore.AppenderConfig{}, entries)
	} else {
		produce(t, openOrigin(t, o.broker), entries)
	}
	o.client = connect(t, o.broker)

	plain := natstest.Start(t, &server.Options{DontListen: true, JetStream: true})
	o.plain = natstest.Connect(t, plain)
	must.Get(must.Get(o.plain.JetStream())(t).AddStream(&nats.StreamConfig{Name: orders.Stream(), Subjects: []string{"orders.>"}, AllowDirect: true}))(t)
	o.store = must.Get(private.StoreOf(plain, server.DEFAULT_GLOBAL_ACCOUNT, orders.Stream()))(t)
	stored := must.Get(o.broker.store.Open(orders))(t)
	must.NoError(t, stored.Read(stored.Extent().Range, part.Escaped, func(e *entry.Entry) bool {
		must.NoError(t, o.store.StoreRawMsg(string(e.Subject), e.Header, e.Body, uint64(e.Offset), e.Time, 0, false))
		o.times = append(o.times, e.When())
		return true
	}))
	return o
}

// remove deletes some messages, but not the last one, without which JetStream finds no last message for ">".
func (o *partOracle) remove(trimTo uint64) {
	first := 1 + o.random.Uint64N(850)
	sequences := []uint64{first, first + 1, first + 2}
	for range 40 {
		sequences = append(sequences, 1+o.random.Uint64N(899))
	}
	must.Get(o.store.Compact(trimTo))(o)
	var offsets []geo.Offset
	for _, sequence := range sequences {
		_, _ = o.store.RemoveMsg(sequence) // it may be gone already
		offsets = append(offsets, geo.Offset(sequence))
	}
	l := must.Get(o.broker.Lookup(deadline(o), orders))(o)
	must.NoError(o, errors.Join(l.Trim(deadline(o), geo.Offset(trimTo)), l.DeleteEntries(deadline(o), offsets)))
}

// request returns a random request, which may be invalid.
func (o *partOracle) request() string {
	var r server.JSApiMsgGetRequest
	sometimes := func(n int) bool { return o.random.IntN(n) == 0 }
	filter := func() string { return oracleFilters[o.random.IntN(len(oracleFilters))] }
	moment := func() *time.Time {
		return new(o.times[o.random.IntN(len(o.times))].Add(time.Duration(o.random.IntN(3)-1) * []time.Duration{1, 1, 1, time.Hour}[o.random.IntN(4)]))
	}
	if sometimes(2) {
		r.Seq = o.random.Uint64N(920)
	}
	if sometimes(5) {
		r.StartTime = moment()
	}
	switch o.random.IntN(6) {
	case 0:
		r.LastFor = []string{filter(), ">"}[o.random.IntN(2)]
	case 1, 2:
		r.NextFor = filter()
	case 3:
		r.MultiLastFor = []string{filter(), filter()}
	}
	if sometimes(3) {
		r.Batch = []int{-1, 1, 2, 30, 2000}[o.random.IntN(5)]
	}
	if sometimes(6) {
		r.MaxBytes = o.random.IntN(1000)
	}
	if sometimes(4) {
		r.UpToSeq = o.random.Uint64N(901) // beyond the end, JetStream finds no results, and geomq finds the last ones
	}
	if sometimes(6) {
		r.UpToTime = moment()
	}
	r.NoHeaders = r.Batch == 0 && sometimes(6) // in a batch, JetStream then does not count the messages that it has sent
	return string(must.Get(json.Marshal(r))(o))
}

func (o *partOracle) compareGets(body string) {
	o.Helper()
	for _, suffix := range []string{"", ".orders.a.1"} {
		got, want := printMessages(directGet(o, o.client, suffix, body)), printMessages(directGet(o, o.plain, suffix, body))
		if got != want {
			o.Fatalf("direct get%s %s returns\n%.1500s\nwant\n%.1500s", suffix, body, got, want)
		}
	}
	endpoint := jsapi.GetEndpoint + orders.Stream()
	got, want := apiResponse[map[string]any](o, o.client, endpoint, body), apiResponse[map[string]any](o, o.plain, endpoint, body)
	if !reflect.DeepEqual(got, want) {
		o.Fatalf("get %s returns\n%v, want\n%v", body, got, want)
	}
}

var oracleInfos = []server.JSApiStreamInfoRequest{
	{}, {DeletedDetails: true}, {SubjectsFilter: ">"}, {SubjectsFilter: "orders.a.*", Offset: 1}, {SubjectsFilter: "*.*", Offset: 9}, {SubjectsFilter: "none"},
}

// compareStates compares the states in infos with those of the plain server.
func (o *partOracle) compareStates() {
	for _, request := range oracleInfos {
		endpoint, body := "STREAM.INFO."+orders.Stream(), string(must.Get(json.Marshal(request))(o))
		got := apiResponse[server.JSApiStreamInfoResponse](o, o.client, endpoint, body)
		want := apiResponse[server.JSApiStreamInfoResponse](o, o.plain, endpoint, body)
		if want.State.Msgs == 0 { // a part has no time without an entry
			want.State.LastTime = time.Time{}
		}
		if got.Config.Metadata[jsapi.MetaRole] == "replica" { // it stores no escaped headers
			want.State.Bytes = got.State.Bytes
		}
		// A part counts a subject until the segment with its last entry is rewritten.
		countsRemoved := got.State.NumSubjects > want.State.NumSubjects && got.State.NumSubjects <= oracleSubjects
		if countsRemoved {
			want.State.NumSubjects = got.State.NumSubjects
		}
		if !reflect.DeepEqual(got.State, want.State) || got.ApiPaged != want.ApiPaged {
			o.Errorf("the info for %+v is\n%+v %+v, want\n%+v %+v", request, got.ApiPaged, got.State, want.ApiPaged, want.State)
		}
	}
}

func TestPartAnswersMatchJetStream(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"origin", "replica"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			o := newPartOracle(t, role == "replica")
			for _, body := range []string{"", "{}", "{", `{"seq":18446744073709551615}`, `{"next_by_subj":"orders..a"}`} {
				o.compareGets(body)
			}
			for _, trimTo := range []uint64{1, 70, 500, 901} {
				o.compareStates()
				for range 150 {
					o.compareGets(o.request())
				}
				o.remove(trimTo)
			}
			o.compareStates()
			for range 50 {
				o.compareGets(o.request())
			}
		})
	}
}

// openDamagedPart returns a broker whose part has 3,000 messages. The one at offset 1500 is the only one for orders.lone, and the
// newest before it is the one for orders.old.
func openDamagedPart(t *testing.T, corrupt bool) (*Broker, *testNode) {
	node := &testNode{}
	cfg := testConfig(t, "us-east")
	cfg.Catalog = node
	b := openBroker(t, cfg)
	entries := unkeyed(1, 3000)
	entries[1498].Subject = []byte("orders.old")
	entries[1499].Subject = []byte("orders.lone")
	produce(t, openOrigin(t, b), entries)
	if !corrupt {
		must.NoError(t, b.store.Discard(t.Context(), orders, geo.Ranges{{First: 1500, Last: 1500}}))
		return b, node
	}
	storetest.Lose(t, orders, geo.Ranges{{First: 1500, Last: 1500}}, storetest.Broker{Data: cfg.Data, Store: b.store})
	return b, node
}

func TestGetsDoNotPassDamage(t *testing.T) {
	t.Parallel()
	for name, corrupt := range map[string]bool{"missing": false, "corrupt": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, node := openDamagedPart(t, corrupt)
			nc := connect(t, b)
			get := func(body string) server.JSApiMsgGetResponse {
				return apiResponse[server.JSApiMsgGetResponse](t, nc, jsapi.GetEndpoint+orders.Stream(), body)
			}
			after := get(`{"seq":1499}`).Message.Time.Add(1).Format(time.RFC3339Nano)
			single := []string{`{"seq":1500}`, `{"next_by_subj":"orders.lone"}`, `{"last_by_subj":"orders.lone"}`, `{"start_time":"` + after + `","next_by_subj":">"}`}
			several := []string{`{"seq":1490,"batch":20}`, `{"multi_last":["orders.lone","orders.old"]}`, `{"multi_last":["orders.*"],"up_to_seq":2000}`}
			for _, body := range single {
				if got := get(body); got.Error == nil || got.Error.Code != 503 || !strings.Contains(got.Error.Description, "offset 1500") {
					t.Errorf("get %s: %+v, %+v", body, got.Error, got.Message)
				}
			}
			for _, body := range append(single, several...) {
				got := directGet(t, nc, "", body)
				if end := got[len(got)-1].Header; end.Get("Status") != "500" || !strings.Contains(end.Get("Description"), "offset 1500") {
					t.Errorf("direct get %s: %s", body, printMessages(got))
				}
			}
			for _, body := range []string{`{"seq":1501}`, `{"next_by_subj":"orders.old"}`, `{"last_by_subj":"orders.>"}`} {
				if got := get(body); got.Message == nil {
					t.Errorf("get %s does not depend on the damage, but fails: %v", body, got.Error)
				}
			}

			node.deleted.Store(1500)
			for _, body := range single[:3] {
				if got := get(body); got.Error == nil || got.Error.ErrCode != jsapi.CodeNoMessage {
					t.Errorf("get %s after the loss was recorded: %+v, %+v", body, got.Error, got.Message)
				}
			}
			if got := directGet(t, nc, "", several[0]); len(got) != 21 || got[10].Header.Get(server.JSSequence) != "1501" {
				t.Errorf("the batch after the loss was recorded: %s", printMessages(got))
			}
		})
	}
}

func TestOnlyTheLeaderAnswersForAPart(t *testing.T) {
	t.Parallel()
	r := openLogRegion(t, true, &testNode{})
	r.publish(1)
	leader := atLeader(t, r.brokers, r.log).broker
	followers := slices.DeleteFunc(slices.Clone(r.brokers), func(b *Broker) bool { return b == leader })
	large := bytes.Repeat([]byte("x"), DefaultMaxPayload-logdef.Reserve-100) // in base64 it exceeds max_payload
	must.Get(r.js.Publish(deadline(t), "orders.a", large))(t)

	nc := connect(t, followers[0])
	for range 10 { // any broker may receive a request
		if got := directGet(t, nc, ".orders.a", "")[0]; !bytes.Equal(got.Data, large) {
			t.Fatalf("the last message has %d bytes and the headers %v", len(got.Data), got.Header)
		}
		info := apiResponse[server.StreamInfo](t, nc, "STREAM.INFO."+orders.Stream(), "")
		if info.State.LastSeq != 2 || info.Cluster.Leader != leader.Name() || len(info.Cluster.Replicas) != 2 {
			t.Fatalf("the info has %+v and %+v", info.State, info.Cluster)
		}
	}
	if got := apiResponse[server.JSApiMsgGetResponse](t, nc, jsapi.GetEndpoint+orders.Stream(), `{"seq":2}`); got.Message == nil || !bytes.Equal(got.Message.Data, large) {
		t.Errorf("the get fails: %v", got.Error)
	}
	if got := directGet(t, nc, "", `{"seq":1,"batch":5}`); len(got) != 3 {
		t.Errorf("the batch has %d responses, want 3", len(got))
	}
	if got := apiResponse[server.JSApiMsgGetResponse](t, nc, jsapi.GetEndpoint+"NONE@us-east", `{"seq":1}`); got.Error == nil || got.Error.ErrCode != jsapi.CodeStreamNotFound {
		t.Errorf("a get on a part that does not exist: %v", got.Error)
	}

	for _, b := range followers {
		b.Close()
	}
	await(t, func() bool { return !leader.store.Leads(orders) })
	short, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if extent, err := leader.reader.Extent(short, orders); err == nil {
		t.Errorf("a broker without a quorum reports the extent %s", extent)
	}
}

// JetStream corrects its index when it does not find a subject in the block where the index expects it.
func TestRepeatedGetDoesNotPassACorruptSubject(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.Catalog = &testNode{}
	b := openBroker(t, cfg)
	entries := unkeyed(1, 12)
	for i := range entries {
		entries[i].Body = make([]byte, 900_000)
	}
	entries[0].Subject = []byte("orders.twice")
	entries[10].Subject = []byte("orders.twice")
	produce(t, openOrigin(t, b), entries)
	b.Close()
	storetest.Corrupt(t, cfg.Data, orders, 11)
	nc := connect(t, openBroker(t, cfg))
	for range 20 {
		if got := directGet(t, nc, ".orders.twice", "")[0].Header; got.Get("Status") != "500" {
			t.Fatalf("the response has %v", got)
		}
	}
}

func TestDirectGetWaitsForAClientThatDoesNotRead(t *testing.T) {
	t.Parallel()
	const messages, size = 400, 100_000
	cfg := testConfig(t, "us-east")
	cfg.Memory = membudget.New(64 << 20) // it disconnects clients whose backlogs exceed a quarter of that
	go cfg.Memory.Run(t.Context())
	b := openBroker(t, cfg)
	entries := unkeyed(1, messages)
	for i := range entries {
		entries[i].Body = make([]byte, size)
	}
	produce(t, openOrigin(t, b), entries)

	conn := must.Get(net.Dial("tcp", cfg.Listen))(t)
	defer conn.Close()
	const request = `{"seq":1,"batch":1000}`
	const commands = "CONNECT {\"headers\":true,\"verbose\":false,\"name\":\"slow\"}\r\nSUB inbox 1\r\nPUB $JS.API.DIRECT.GET.%s inbox %d\r\n%s\r\n"
	must.Get(fmt.Fprintf(conn, commands, orders.Stream(), len(request), request))(t)
	sent := func() int64 {
		for _, c := range must.Get(b.server().Connz(nil))(t).Conns {
			if c.Name == "slow" {
				return c.OutMsgs
			}
		}
		return 0
	}
	await(t, func() bool { return sent() > 0 })
	time.Sleep(300 * time.Millisecond) // sending all of them takes a tenth of that
	if n := sent(); n > messages/2 {
		t.Errorf("%d of %d messages were sent before the client read any", n, messages)
	}

	must.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	for lines := bufio.NewReader(conn); !strings.Contains(must.Get(lines.ReadString('\n'))(t), "204 EOB"); {
	}
	if n := sent(); n != messages+1 {
		t.Errorf("the client has received %d responses, want %d", n, messages+1)
	}
}
