//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/jserr"
	"geomq/internal/testkit"
)

// The deposed master keeps its broker, which has counted the refusal.
func TestSlowDeposedMasterReplicatesAfterRefusedPublish(t *testing.T) {
	const wrongLastID = 10070
	p := startPair(t, true)
	master, slave := p.master()
	p.connectVia(slave)
	p.resumes()
	_, err := p.js.Publish(t.Context(), "orders.created", nil,
		jetstream.WithExpectStream(stream("us-east")), jetstream.WithExpectLastMsgID("another"))
	if refusal, ok := errors.AsType[*jetstream.APIError](err); !ok || refusal.ErrorCode != wrongLastID {
		t.Fatalf("the conditional publish got %v", err)
	}
	p.checkConverged()
	p.nodes[master].process.Pause()
	p.resumes()
	p.nodes[master].process.Resume()
	p.resumes()
	if lost := p.checkConverged(); lost > 0 {
		t.Errorf("I1: %d acknowledged messages are no longer in the log", lost)
	}
}

// batchReply is any reply to a fast-ingest batch.
type batchReply struct {
	Type  string
	Seq   int
	Error *jetstream.APIError
}

// startFastBatch publishes the first message of a batch, and returns the first reply with progress or an error.
func startFastBatch(ctx context.Context, js jetstream.JetStream) (reply batchReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	inbox := js.Conn().NewInbox() // its last token is the batch's ID
	replies, err := js.Conn().SubscribeSync(inbox + ".>")
	if err != nil {
		return reply, err
	}
	err = js.Conn().PublishRequest("orders.created", inbox+".1.fail.1.0.$FI", nil)
	for err == nil && reply.Seq == 0 && reply.Error == nil {
		m, readErr := replies.NextMsgWithContext(ctx)
		if readErr != nil {
			return reply, readErr
		}
		err = json.Unmarshal(m.Data, &reply)
	}
	return reply, err
}

func TestSlowFastBatchWaitsForConfirmation(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			r := StartRegions(t, Options{
				Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers},
				Configure: func(c *configs.Config) { c.Logs[0].Confirm = configs.Confirm{Regions: 1, Timeout: 2 * time.Second} },
			})
			js := connect(t, r.All()[0])
			progresses := func(ctx context.Context) error {
				if reply, err := startFastBatch(ctx, js); err != nil || reply != (batchReply{Type: "ack", Seq: 1}) {
					return fmt.Errorf("the batch got %+v, %v", reply, err)
				}
				return nil
			}
			testkit.Await(t, convergeTimeout, progresses)

			r.Stop(t, "eu-west")
			testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
				reply, err := startFastBatch(ctx, js)
				switch {
				case err != nil:
					return err
				case reply.Error == nil:
					t.Fatalf("I17: a batch got %+v while the other region was frozen", reply)
				case reply.Error.ErrorCode != jserr.CannotConfirm: // the first batch times out instead
					return reply.Error
				}
				return nil
			})
			r.Continue(t, "eu-west")
			testkit.Await(t, convergeTimeout, progresses)
		})
	}
}
