//go:build slow

package natslink

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

func TestSlowRequestWithoutDeadlineTimesOut(t *testing.T) {
	t.Parallel()
	b, d := region(t)
	defer d.Close()
	silent, err := nats.Connect(b.URL(), nats.UserInfo(d.User, d.Password()))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	_, err = silent.SubscribeSync(d.subject(querySubject, "us-east"))
	if err := errors.Join(err, silent.Flush()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(time.Minute, cancel).Stop()
	if _, err := d.Ask(ctx, "us-east", nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
}
