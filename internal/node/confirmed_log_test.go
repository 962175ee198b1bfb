package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/jserr"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

func withConfirm(c *configs.Config) { c.Logs[0].Confirm = configs.Confirm{Regions: 1} }

// publishOnce publishes a message with an ID, and does not retry.
func publishOnce(js jetstream.JetStream, id string) (*jetstream.PubAck, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return js.Publish(ctx, "orders.created", []byte(id), jetstream.WithMsgID(id), jetstream.WithRetryAttempts(0))
}

func errorCode(err error) jetstream.ErrorCode {
	if reply, ok := errors.AsType[*jetstream.APIError](err); ok {
		return reply.ErrorCode
	}
	return 0
}

// publishConfirmed retries a message until it is acknowledged, and checks that a node of another region has it by then.
func (w *deployment) publishConfirmed(js jetstream.JetStream, id string, replica geo.Region) (ack *jetstream.PubAck) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) (err error) {
		ack, err = publishOnce(js, id)
		return err
	})
	if last := w.lastOffset(replica, ack.Stream); last < ack.Sequence {
		w.t.Fatalf("offset %d of %s is acknowledged, but the replica at %s ends at %d", ack.Sequence, ack.Stream, replica, last)
	}
	return ack
}

// awaitRefusal publishes until the log refuses that without storing the message. No attempt may succeed.
func (w *deployment) awaitRefusal(js jetstream.JetStream, id string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		ack, err := publishOnce(js, id)
		if err == nil {
			w.t.Fatalf("message %s was acknowledged without a confirmation: %+v", id, ack)
		}
		if errorCode(err) != jserr.CannotConfirm {
			return err
		}
		return nil
	})
}

// awaitConfirmState waits until a node shows a state for the log ORDERS@us-east.
func (w *deployment) awaitConfirmState(at geo.Region, state api.ConfirmState, rpoZero bool) (shown *api.Confirmation) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		shown = w.log(at).Confirm
		if shown == nil || shown.State != state || shown.RPOZero != rpoZero {
			return fmt.Errorf("%s shows %+v", at, shown)
		}
		return nil
	})
	return shown
}

func TestConfirmedLog(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		withConfirm(c)
		c.Logs[0].Flush = configs.FlushSync
		c.Logs[0].ConfirmsSynced = true
	}, "us-east", "eu-west")
	js := w.client("us-east")
	first := w.publishConfirmed(js, "first", "eu-west")
	w.awaitConfirmState("us-east", api.ConfirmSynchronous, true)
	if shown := w.awaitConfirmState("eu-west", api.ConfirmSynchronous, true); !shown.Reported {
		t.Errorf("a replica shows the origin's last event as %+v", shown)
	}
	if again := w.publishConfirmed(js, "first", "eu-west"); !again.Duplicate || again.Sequence != first.Sequence {
		t.Errorf("a duplicate got %+v, and its original %+v", again, first)
	}

	t.Run("operations need consent", func(t *testing.T) {
		_, err := w.execute("eu-west", api.PauseLinksRequest{From: "us-east", To: "eu-west", Log: "ORDERS", Seconds: 60})
		wantError(t, err, "needs the confirmations of eu-west")
		w.in(t).needsAcceptance("eu-west", api.RemoveRegionRequest{Region: "eu-west", By: "eu-west", DryRun: true}, "confirm")
	})
	t.Run("no confirmation", func(t *testing.T) { checkUnconfirmed(t, w.in(t)) })
	t.Run("operator admits", func(t *testing.T) { checkAdmitted(t, w.in(t)) })
	t.Run("reload", func(t *testing.T) { checkConfirmReload(t, w.in(t)) })
}

func checkUnconfirmed(t *testing.T, w *deployment) {
	js := w.client("us-east")
	transaction := w.schedule(js, "paid", schedule.DeliverOn, "commit", schedule.Producer, "shop")
	w.pause("eu-west")
	w.awaitRefusal(js, "second")
	w.awaitRefusal(js, "second") // it may be stored, but its duplicate is not confirmed either
	w.awaitConfirmState("eu-west", api.ConfirmRefusing, true)

	producer := w.remoting("us-east")
	testkit.Await(t, startTimeout, func(context.Context) error {
		reply, err := producer.try(remoting.SendMessageV2, remoting.Fields{"a": "shop", "b": "orders"}, "x")
		if err != nil || reply.Code != remoting.Success {
			return fmt.Errorf("the send was answered with %+v (%v)", reply, err)
		}
		return nil
	})
	if w.lastOffset("us-east", "ORDERS@eu-west") == 0 {
		t.Error("a RocketMQ send was acknowledged, but not forwarded to eu-west and confirmed")
	}
	if answer := w.decide("us-east", schedule.CommitHeader, transaction); answer.Error == nil || answer.Error.ErrCode != schedule.CodeOutcomePending {
		t.Errorf("a commit was answered with %+v, although no other region has its message", answer)
	}

	w.resume("eu-west")
	w.publishConfirmed(js, "second", "eu-west")
	w.awaitOutcome("us-east", schedule.CommitHeader, transaction, schedule.Sent)
	if entries := w.lastOffset("eu-west", orders.Stream()); entries != 3 {
		t.Errorf("the log has %d entries, want the transaction and each message once", entries)
	}
}

func checkAdmitted(t *testing.T, w *deployment) {
	js := w.client("us-east")
	w.pause("eu-west")
	w.mustExecute("us-east", api.AdmitRequest{Log: orders.Stream(), Seconds: 3600})
	offset := w.publishID(js, "admitted")
	w.awaitConfirmState("us-east", api.ConfirmAsynchronous, false)
	w.awaitEvent("eu-west", "us-east", fmt.Sprintf("without a confirmation, from offset %d on", offset))

	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	js = w.client("us-east")
	last := w.publishID(js, "admitted after a restart")
	testkit.Await(t, startTimeout, func(context.Context) error {
		want := geo.Range{First: geo.Offset(offset), Last: geo.Offset(last)}
		if shown := w.log("us-east").Confirm; shown.RPOZero || shown.Unconfirmed.First > want.First || shown.Unconfirmed.Last != want.Last {
			return fmt.Errorf("the status has %+v, want the unconfirmed offsets %s", shown, want)
		}
		return nil
	})

	w.mustExecute("us-east", api.AdmitRequest{Log: orders.Stream(), Seconds: 1})
	w.awaitConfirmState("us-east", api.ConfirmRefusing, false)
	w.awaitRefusal(js, "not admitted")
	w.resume("eu-west")
	w.awaitConfirmState("eu-west", api.ConfirmSynchronous, true)
}

func checkConfirmReload(t *testing.T, w *deployment) {
	js := w.client("us-east")
	w.pause("eu-west")
	w.reload(func(c *configs.Config) { c.Logs[0].Confirm = configs.Confirm{} }, "us-east")
	w.publishID(js, "disabled")
	w.awaitConfirmState("eu-west", api.ConfirmUnknown, false)

	w.reload(func(c *configs.Config) {
		c.Logs[0].Confirm = configs.Confirm{Regions: 1, Fallback: configs.FallbackAsync}
	}, "us-east")
	w.awaitConfirmState("us-east", api.ConfirmAsynchronous, false)
	w.publishID(js, "asynchronous")
	w.resume("eu-west")
	w.awaitConfirmState("us-east", api.ConfirmSynchronous, true)
	w.awaitEvent("us-east", "us-east", "the asynchronous period covered offsets")
	w.publishConfirmed(js, "synchronous", "eu-west")
}
