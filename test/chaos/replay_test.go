package chaos

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// A recorded link session is replayed into the next session: to the sink, to the source, and as a hello that starts
// another source. All replayed messages are rejected and counted, and the link continues.
func TestReplayedSessionIsRejected(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	load := StartWorkload(t, r, 200, testkit.Seed(t), "us-east")
	reached(t, load, "eu-west", "us-east", 100)
	path := r.path(t, "eu-west", "us-east")
	old := capture(t, r, load, path)
	live := capture(t, r, load, path)
	if len(old.toSink) < 5 || len(old.toSource) == 0 || len(old.hello) == 0 || live.token == old.token {
		t.Fatalf("the captures are %d and %d messages with tokens %s and %s", len(old.toSink), len(old.toSource), old.token, live.token)
	}
	before := refusals(t, r)
	nc, err := testkit.Connect(r.site(t, "us-east").NATS, nats.UserInfo(old.user, old.password))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	send := func(subject, reply string, data []byte) {
		t.Helper()
		if err := nc.PublishMsg(&nats.Msg{Subject: subject, Reply: reply, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	for _, data := range old.toSink {
		send(live.sink(), "", data)
	}
	for _, data := range old.toSource {
		send(live.source(), "", data)
	}
	for _, data := range old.hello {
		send(openSubject, live.sink(), data)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	r.AwaitLink(t, 20*time.Second, "eu-west", "us-east", "streaming after it refused something", func(l api.Link) bool {
		return l.State == api.LinkStreaming && total(l.Refused) > before
	})
	end := load.mustEnd(t, "eu-west", "us-east")
	reached(t, load, "eu-west", "us-east", end+100)
	checkConverged(t, r, load)
}

// captured is the traffic of one session.
type captured struct {
	user, password, token   string
	toSink, toSource, hello [][]byte
}

func (c captured) sink() string   { return sessions + c.token + ".k" }
func (c captured) source() string { return sessions + c.token + ".s" }

// Subjects of sessions, as package natslink documents them.
const (
	sessions    = "geomq.l."
	openSubject = "geomq.open"
)

// capture forces a new session and records it for a few hundred entries.
func capture(t *testing.T, r *Regions, load *Workload, path *lab.Proxy) captured {
	t.Helper()
	end := path.Capture()
	path.Reset()
	path.Heal()
	from := load.mustEnd(t, "eu-west", "us-east")
	reached(t, load, "eu-west", "us-east", from+200)
	r.AwaitLink(t, 10*time.Second, "eu-west", "us-east", "streaming", func(l api.Link) bool { return l.State == api.LinkStreaming })
	var best captured
	for _, tape := range end() {
		c := captured{token: tokenOf(tape.Up()), user: field(tape.Up(), "user"), password: field(tape.Up(), "pass")}
		for subject, data := range messages(tape.Up()) {
			switch {
			case subject == openSubject:
				c.hello = append(c.hello, data...)
			case subject == c.source():
				c.toSource = append(c.toSource, data...)
			}
		}
		c.toSink = messages(tape.Down())[c.sink()]
		if len(c.toSink) > len(best.toSink) {
			best = c
		}
	}
	return best
}

var tokenPattern = regexp.MustCompile(`SUB ` + regexp.QuoteMeta(sessions) + `([^.\s]+)\.k`)

func tokenOf(up []byte) string {
	if found := tokenPattern.FindSubmatch(up); found != nil {
		return string(found[1])
	}
	return ""
}

// field returns a field of the CONNECT message.
func field(up []byte, name string) string {
	for line := range strings.Lines(string(up)) {
		if text, ok := strings.CutPrefix(line, "CONNECT "); ok {
			var fields map[string]any
			if json.Unmarshal([]byte(text), &fields) == nil {
				return fmt.Sprint(fields[name])
			}
		}
	}
	return ""
}

// messages parses the messages in one direction of a NATS connection, by subject. It stops at a truncated message.
func messages(stream []byte) map[string][][]byte {
	found := map[string][][]byte{}
	in := bufio.NewReader(bytes.NewReader(stream))
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return found
		}
		fields := strings.Fields(line)
		if len(fields) < 3 || fields[0] != "PUB" && fields[0] != "MSG" {
			continue
		}
		var size int
		if _, err := fmt.Sscan(fields[len(fields)-1], &size); err != nil {
			return found
		}
		data := make([]byte, size+2)
		if _, err := io.ReadFull(in, data); err != nil {
			return found
		}
		found[fields[1]] = append(found[fields[1]], data[:size])
	}
}

func refusals(t *testing.T, r *Regions) uint64 {
	t.Helper()
	l, err := r.Link(t, "eu-west", "us-east")
	if err != nil {
		t.Fatal(err)
	}
	return total(l.Refused)
}

func total(counts map[string]uint64) uint64 {
	var sum uint64
	for _, n := range counts {
		sum += n
	}
	return sum
}
