package node_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
)

// endpoint is a client of one side of the differential test. Its methods describe their results as text, without
// the parts that may differ.
type endpoint struct {
	t  *testing.T
	js jetstream.JetStream
	// stream replaces ORDERS in the requests about consumers.
	stream string
	// hidesSequences is set if the log has several origins.
	hidesSequences bool
	lastSequence   int                   // of the last publish
	received       map[string][]delivery // by consumer, in the order of first deliveries
}

// delivery is the last delivery of a message.
type delivery struct{ id, reply string }

func newEndpoint(t *testing.T, js jetstream.JetStream, hidesSequences bool) *endpoint {
	return &endpoint{t: t, js: js, stream: "ORDERS", hidesSequences: hidesSequences, received: map[string][]delivery{}}
}

// descriptionMark precedes the text of an error. Only its code must be the same on both sides.
const descriptionMark = " because "

func withoutDescription(result string) string {
	code, _, _ := strings.Cut(result, descriptionMark)
	return code
}

// describe returns the error in a JSON response, or else the given fields. A field is a path with dots.
func (e *endpoint) describe(data []byte, fields ...string) string {
	var response object
	must.Get(0, json.Unmarshal(data, &response))(e.t)
	if failure, ok := response["error"].(object); ok {
		return fmt.Sprint("error ", failure["err_code"], descriptionMark, failure["description"])
	}
	selected := object{}
	for _, path := range fields {
		if e.hidesSequences && (path == "seq" || path == "message.seq") {
			continue
		}
		var value any = response
		for key := range strings.SplitSeq(path, ".") {
			parent, _ := value.(object)
			value = parent[key]
		}
		selected[path] = withoutServerMetadata(value)
	}
	return string(must.Get(json.Marshal(selected))(e.t))
}

// withoutServerMetadata removes the keys that tools ignore, because they describe the server.
func withoutServerMetadata(value any) any {
	if fields, ok := value.(object); ok {
		maps.DeleteFunc(fields, func(key string, _ any) bool { return strings.HasPrefix(key, "_nats.") })
		if metadata, _ := withoutServerMetadata(fields["metadata"]).(object); len(metadata) == 0 {
			delete(fields, "metadata")
		}
	}
	return value
}

func (e *endpoint) api(subject string, body []byte, fields ...string) string {
	if strings.HasPrefix(subject, "CONSUMER.") {
		subject = strings.Replace(subject, "ORDERS", e.stream, 1)
		body = bytes.Replace(body, []byte("ORDERS"), []byte(e.stream), 1)
	}
	reply := must.Get(e.js.Conn().Request("$JS.API."+subject, e.toOwnSequences(body), startTimeout))(e.t)
	return strings.ReplaceAll(e.describe(e.fromOwnSequences(reply.Data), fields...), e.stream, "ORDERS")
}

// A log with several origins numbers its messages consecutively too, but not from 1. The test translates the numbers.
var (
	requestedSequence = regexp.MustCompile(`seq":(\d+)`)
	reportedSequence  = regexp.MustCompile(`seq":(\d{14,})`)
)

// shift returns the difference between the stream's sequences and those of the reference.
func (e *endpoint) shift() int {
	first := must.Get(e.js.Stream(e.t.Context(), "ORDERS"))(e.t).CachedInfo().State.FirstSeq
	return max(int(first), 1) - 1
}

func (e *endpoint) toOwnSequences(request []byte) []byte {
	return requestedSequence.ReplaceAllFunc(request, func(field []byte) []byte {
		n := must.Get(strconv.Atoi(string(field[len(`seq":`):])))(e.t)
		if n == 1 { // the beginning of any stream
			return field
		}
		return fmt.Append(nil, `seq":`, n+e.shift())
	})
}

func (e *endpoint) fromOwnSequences(response []byte) []byte {
	return reportedSequence.ReplaceAllFunc(response, func(field []byte) []byte {
		n := must.Get(strconv.Atoi(string(field[len(`seq":`):])))(e.t)
		return fmt.Append(nil, `seq":`, n-e.shift())
	})
}

func (e *endpoint) publish(subject, id string, header map[string]string) string {
	m := nats.NewMsg(subject)
	m.Data = []byte(id)
	m.Header.Set("Id", id)
	for name, value := range header {
		m.Header.Set(name, value)
	}
	reply := must.Get(e.js.Conn().RequestMsg(m, startTimeout))(e.t)
	var ack jetstream.PubAck
	must.Get(0, json.Unmarshal(reply.Data, &ack))(e.t)
	e.lastSequence = max(e.lastSequence, int(ack.Sequence))
	if header[jetstream.ExpectedStreamHeader] == "" { // the acknowledgement then names the log's part
		return e.describe(reply.Data, "seq", "duplicate")
	}
	return e.describe(reply.Data, "seq", "duplicate", "stream")
}

// pullTimeout ends a pull that should not wait. A consumer that is paused or at its max_ack_pending sends no status.
const pullTimeout = 300 * time.Millisecond

// pull returns the messages of one pull request, and the status if that is an error. It does not wait if wait is 0.
func (e *endpoint) pull(consumer string, batch int, wait time.Duration) (messages []string, status string) {
	request := object{"batch": batch, "expires": wait}
	if wait == 0 {
		request = object{"batch": batch, "expires": pullTimeout, "no_wait": true}
	}
	sub := must.Get(e.js.Conn().SubscribeSync(nats.NewInbox()))(e.t)
	defer sub.Unsubscribe()
	must.Get(0, e.js.Conn().PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+e.stream+"."+consumer, sub.Subject, must.Get(json.Marshal(request))(e.t)))(e.t)
	for len(messages) < batch {
		m, err := sub.NextMsg(startTimeout)
		if errors.Is(err, nats.ErrNoResponders) {
			return messages, "503"
		}
		must.Get(0, err)(e.t)
		switch status := m.Header.Get("Status"); status {
		case "":
			messages = append(messages, e.receive(consumer, m))
		case "404", "408":
			return messages, ""
		default:
			return messages, status + " " + m.Header.Get("Description")
		}
	}
	return messages, ""
}

// receive records a delivery, and describes it.
func (e *endpoint) receive(consumer string, m *nats.Msg) string {
	d := delivery{id: m.Header.Get("Id"), reply: m.Reply}
	if at := slices.IndexFunc(e.received[consumer], func(old delivery) bool { return old.id == d.id }); at >= 0 {
		e.received[consumer][at] = d
	} else {
		e.received[consumer] = append(e.received[consumer], d)
	}
	meta := must.Get(m.Metadata())(e.t)
	text := fmt.Sprintf("%s %s %q size=%s delivery=%d", d.id, m.Subject, m.Data, m.Header.Get(nats.MsgSize), meta.NumDelivered)
	if e.hidesSequences {
		return text
	}
	return fmt.Sprintf("%s seq=%d", text, meta.Sequence.Stream)
}

// acknowledge sends an acknowledgement of any kind, and waits until the consumer has processed it.
func (e *endpoint) acknowledge(consumer, id, kind string) string {
	if strings.Contains(e.api("CONSUMER.INFO.ORDERS."+consumer, nil, "config"), `"ack_policy":"none"`) {
		return "not needed"
	}
	at := slices.IndexFunc(e.received[consumer], func(d delivery) bool { return d.id == id })
	_, err := e.js.Conn().Request(e.received[consumer][at].reply, []byte(kind), startTimeout)
	return fmt.Sprint(err)
}

func (e *endpoint) directGet(suffix string, body []byte) string {
	m := must.Get(e.js.Conn().Request("$JS.API.DIRECT.GET.ORDERS"+suffix, e.toOwnSequences(body), startTimeout))(e.t)
	if status := m.Header.Get("Status"); status != "" {
		return status + " " + m.Header.Get("Description")
	}
	text := fmt.Sprintf("%s %s %s %q", m.Header.Get(nats.JSStream), m.Header.Get(nats.JSSubject), m.Header.Get("Id"), m.Data)
	if e.hidesSequences {
		return text
	}
	return text + " seq=" + m.Header.Get(nats.JSSequence)
}
