package private

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/natstest"
)

func TestSubscribeReceivesMessagesInProcess(t *testing.T) {
	s := natstest.Start(t, &server.Options{DontListen: true})
	nc := natstest.Connect(t, s)
	received := make(chan string, 2)
	unsubscribe, err := Subscribe(s.GlobalAccount(), "a.*", func(subject, reply, header, body []byte) {
		received <- fmt.Sprintf("%s %s %q %q", subject, reply, header, body)
	})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := nc.PublishMsg(&nats.Msg{Subject: "a.b", Reply: "c", Header: nats.Header{"K": {"v"}}, Data: []byte("body\r\n")}); err != nil || nc.Flush() != nil {
			t.Fatal(err, nc.LastError())
		}
		unsubscribe()
	}
	if n := len(received); n != 1 {
		t.Fatalf("received %d messages, want only the one before unsubscribing", n)
	}
	if got, want := <-received, `a.b c "NATS/1.0\r\nK: v\r\n\r\n" "body\r\n"`; got != want {
		t.Errorf("received %s, want %s", got, want)
	}
}
