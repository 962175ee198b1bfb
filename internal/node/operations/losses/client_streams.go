package losses

import (
	"context"
	"fmt"
	"time"

	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

const (
	// clientStreamsMark stands for all clients' streams in the shutdown marker. It is not a valid name of a stream.
	clientStreamsMark = "client streams"
	// listTimeout limits the wait for streams that do not respond. A broker serves its own as soon as it has caught up with
	// its cluster, so the rest belong to brokers that are down.
	listTimeout  = time.Minute
	listInterval = time.Second
)

// MarkClientStreams records whether the previous run may have lost messages of clients' streams. The mark stays until
// CheckClientStreams has reported them, across any number of restarts.
func MarkClientStreams(marker *checkpoint.Marker) error {
	if !marker.Previous().MayHaveLostWrites() {
		return nil
	}
	return marker.MarkUnclean(clientStreamsMark, "its data directory is new or a copy, or it lost power or its volume")
}

// CheckClientStreams reports the clients' streams whose only replica is on this broker, if its disk may have lost data. A
// cluster recreates such a stream without its messages. It blocks until that is done or ctx is cancelled.
func (t *Tracker) CheckClientStreams(ctx context.Context) {
	if !t.DataDir.Marker.MarkedUnclean(clientStreamsMark) {
		return
	}
	task := sys.Task{Name: "check whether clients' streams have lost messages"}
	task.Retry(ctx, listInterval, func() error { return t.reportClientStreams(ctx) })
}

func (t *Tracker) reportClientStreams(ctx context.Context) error {
	names, err := t.awaitClientStreams(ctx)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		_, why := t.DataDir.Marker.TailSafe(clientStreamsMark)
		err := t.record(ctx, control.Record{
			Kind: control.ClientStreamsLost, Key: fmt.Sprintf("%s/%s/%s", control.ClientStreamsLost, t.Config.Node, t.Boot),
			Text: fmt.Sprintf("Node %s has the only replica of the clients' streams %s, and %s. They may lack messages, and reuse their sequences. A backup may have them.",
				t.Config.Node, api.Abbreviate(names), why),
			Payload: control.PossibleLoss,
		})
		if err != nil {
			return err
		}
	}
	return t.DataDir.Marker.Settle(clientStreamsMark)
}

// awaitClientStreams returns the streams that existed before this start, and have their only replica here.
func (t *Tracker) awaitClientStreams(ctx context.Context) ([]string, error) {
	for began := time.Now(); ; {
		names, complete, err := t.Broker.UnreplicatedOwnStreams(ctx, t.Started)
		if err != nil || complete || time.Since(began) > listTimeout {
			return names, err
		}
		if !sys.Sleep(ctx, listInterval) {
			return nil, context.Cause(ctx)
		}
	}
}
