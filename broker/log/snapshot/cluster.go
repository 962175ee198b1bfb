package snapshot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/geo/saved"
	"geomq/internal/sys"
)

// chunk is the size of one restore message.
const chunk = 48 << 10

const (
	// chunkTimeout limits the wait for the reply to a chunk.
	chunkTimeout = time.Minute
	// minRestoreRate is the lowest rate, in bytes of the archive per second, at which a working broker loads a stream.
	minRestoreRate = 256 << 10
)

// send restores a stream in a cluster, and waits until all copies of it and its consumers are current.
func (a *Archives) send(ctx context.Context, s saved.Stream, cfg server.StreamConfig, from io.Reader) error {
	conn := a.API.Conn
	if s.Team != "" { // the server listens for the stream in its account
		var err error
		if conn, err = a.Connect(account(s.Team)); err != nil {
			return err
		}
		defer conn.Close()
	}
	var begun server.JSApiStreamRestoreResponse
	request := server.JSApiStreamRestoreRequest{Config: cfg, State: stateOf(s)}
	err := jsapi.Retry(ctx, func() error { return a.api(s.Team).Call(ctx, "STREAM.RESTORE."+s.Name, request, &begun) })
	if err != nil {
		return err
	}
	piece := make([]byte, chunk)
	var sent int64
	for {
		n, err := io.ReadFull(from, piece)
		sent += int64(n)
		if n > 0 {
			if failed := sendChunk(ctx, conn, begun.DeliverSubject, piece[:n], chunkTimeout); failed != nil {
				return failed
			}
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	// The server answers the last chunk only after it has loaded the whole stream.
	loadTimeout := 5*chunkTimeout + time.Duration(sent/minRestoreRate)*time.Second
	if err := sendChunk(ctx, conn, begun.DeliverSubject, nil, loadTimeout); err != nil {
		return err
	}
	return a.awaitCopies(ctx, s)
}

// sendChunk sends one chunk and returns the server's error, if any. An empty chunk ends the restore.
func sendChunk(ctx context.Context, conn *nats.Conn, to string, piece []byte, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := conn.RequestWithContext(ctx, to, piece)
	// The server's subscription can propagate later than its response. Retrying is safe, because the chunk was not
	// delivered.
	for began := time.Now(); errors.Is(err, nats.ErrNoResponders) && time.Since(began) < jsapi.Timeout && sys.Sleep(ctx, catchUpInterval); {
		answer, err = conn.RequestWithContext(ctx, to, piece)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the broker did not reply within %s; check its disk, and repeat the restore: %w", timeout, err)
	}
	if err != nil {
		return err
	}
	var outcome server.ApiResponse
	if len(answer.Data) > 0 {
		err = json.Unmarshal(answer.Data, &outcome)
	}
	if err == nil && outcome.Error != nil {
		err = outcome.Error
	}
	return err
}

// awaitCopies waits until every copy is complete, because any of them may become leader after a restart. The cluster
// learns of the consumers after the stream.
func (a *Archives) awaitCopies(ctx context.Context, s saved.Stream) error {
	copies := 0
	err := poll(ctx, func() (bool, error) {
		info, err := a.api(s.Team).StreamInfo(ctx, s.Name)
		if err != nil {
			return false, err
		}
		copies = info.Config.Replicas
		return allCurrent(info.Cluster, copies), nil
	})
	for i := 0; i < len(s.Consumers) && err == nil; i++ {
		err = a.awaitConsumer(ctx, s, s.Consumers[i], copies)
	}
	return err
}

func (a *Archives) awaitConsumer(ctx context.Context, of saved.Stream, text []byte, copies int) error {
	c, err := consumerOf(text)
	if err != nil {
		return err
	}
	began := time.Now()
	return poll(ctx, func() (bool, error) {
		var info server.JSApiConsumerInfoResponse
		err := a.api(of.Team).Read(ctx, "CONSUMER.INFO."+of.Name+"."+nameOf(c), nil, &info)
		if jsapi.HasCode(err, jsapi.CodeConsumerNotFound) { // not created yet, or already removed as inactive
			return c.InactiveThreshold > 0 && time.Since(began) > c.InactiveThreshold, nil
		}
		return err == nil && allCurrent(info.Cluster, copies), err
	})
}

// poll calls is until it returns true.
func poll(ctx context.Context, is func() (bool, error)) error {
	for {
		done, err := is()
		if done {
			return err
		}
		if err != nil && !jsapi.Temporary(err) && !jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			return err
		}
		if !sys.Sleep(ctx, catchUpInterval) {
			return fmt.Errorf("wait for all copies: %w", context.Cause(ctx))
		}
	}
}

// allCurrent reports whether all copies are present and current.
func allCurrent(c *server.ClusterInfo, copies int) bool {
	if copies <= 1 {
		return true
	}
	if c == nil || len(c.Replicas) != copies-1 {
		return false
	}
	for _, peer := range c.Replicas {
		if !peer.Current || peer.Lag > 0 {
			return false
		}
	}
	return true
}
