package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/natstest"
)

// The snippet is applied to a server without geomq.
func TestSnippetRoutesToQueuesOnPlainServer(t *testing.T) {
	if text, err := logdef.Snippet("ORDERS", "us-east", []geo.Topic{"orders.>"}, byCustomer, secret); err == nil || !strings.Contains(err.Error(), "use geomq's brokers") {
		t.Errorf("snippet for a header key: %q, %v", text, err)
	}
	s := geo.Spread{Queues: 4, Key: 3}
	snippet, err := logdef.Snippet("ORDERS", "us-east", []geo.Topic{"orders.>", "paid.*"}, s, secret)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	text := fmt.Sprintf("port: -1\njetstream {store_dir: %q}\naccounts {\n  A {\n    jetstream: enabled\n%s\n    users: [{user: a, password: a}]\n  }\n}\nno_auth_user: a\n", dir, snippet)
	file := filepath.Join(dir, "server.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	c := natstest.Connect(t, natstest.Start(t, opts))
	for line := range strings.Lines(snippet) {
		stream, is := strings.CutPrefix(line, "# {")
		if !is {
			continue
		}
		name, _, _ := strings.Cut(stream[strings.Index(stream, `"name":"`)+8:], `"`)
		if answer, err := c.Request("$JS.API.STREAM.CREATE."+name, []byte("{"+stream), testkit.RequestTimeout); err != nil || strings.Contains(string(answer.Data), `"error"`) {
			t.Fatalf("%s: %s, %v", line, answer.Data, err)
		}
	}
	for key := range 20 {
		subject := fmt.Sprintf("orders.created.%d", key)
		queue, _ := s.Of(subject)
		want := geo.CommitLog{Log: "ORDERS", Queue: queue, Origin: "us-east"}.Stream()
		if stream, err := publishKey(c, subject); err != nil || stream != want {
			t.Fatalf("%s was stored in %q, want %s: %v", subject, stream, want, err)
		}
	}
}
