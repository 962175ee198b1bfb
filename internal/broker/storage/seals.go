package storage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/jsapi"
)

var (
	// ErrSealed is returned by PutSeal if the block has a different seal. Two writers have then seen different entries,
	// which must raise an alarm.
	ErrSealed = errors.New("block already has a different seal")
	// ErrSeal means that a stored seal cannot be decoded.
	ErrSeal = errors.New("corrupt seal")
)

// Seals stores the seals of a CommitLog.
type Seals struct {
	id    geo.CommitLog
	api   *jsapi.Client
	token string
	open  func(context.Context) error
}

// SealsOf returns the Seals of id. token is the secret part of the ingest subject, and open creates the stream (see OpenSeals).
func SealsOf(id geo.CommitLog, api *jsapi.Client, token string, open func(context.Context) error) Seals {
	return Seals{id, api, token, open}
}

// SealStream returns the name of a log's seal stream. Each seal has its own write-once subject.
func SealStream(id geo.CommitLog) string { return jsapi.SealsPrefix + id.Stream() }

const sealPrefix = "geomq.seal."

// stored returns the stored subject of a block's seal. Clients can read it, so it omits the token.
func stored(block geo.Block) string { return SealSubject("", block) }

// SealSubject returns the subject to which a block's seal is published.
func SealSubject(token string, block geo.Block) string {
	if token != "" {
		token += "."
	}
	return sealPrefix + token + strconv.FormatUint(uint64(block), 10)
}

// SealsExpected reports whether the seal stream should exist. A standalone broker creates it with the first seal, because
// most logs are small, and checks the disk for it.
func SealsExpected(api *jsapi.Client, id geo.CommitLog) bool {
	if !api.Standalone {
		return true
	}
	_, err := os.Stat(datadir.Stream(api.Data, SealStream(id)))
	return !errors.Is(err, fs.ErrNotExist)
}

// OpenSeals creates the stream unless it exists.
func OpenSeals(ctx context.Context, api *jsapi.Client, token string, id geo.CommitLog, replicas int, at *server.Placement) error {
	ingest := sealPrefix + token + ".*"
	want := server.StreamConfig{
		Name: SealStream(id), Subjects: []string{ingest},
		SubjectTransform: &server.SubjectTransformConfig{Source: ingest, Destination: sealPrefix + "{{wildcard(1)}}"},
		Storage:          server.FileStorage, Replicas: max(replicas, 1), Placement: at, Retention: server.LimitsPolicy,
		Discard: server.DiscardNew, DiscardNewPer: true, MaxMsgsPer: 1,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,
		Duplicates: jsapi.MinDuplicateWindow, AllowDirect: true,
		Metadata: map[string]string{jsapi.MetaRole: "seals", jsapi.MetaVersion: jsapi.FormVersion},
	}
	return jsapi.Retry(ctx, func() error {
		info, err := api.Seen(ctx, want.Name)
		if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			if err = api.Create(ctx, want); err == nil {
				err = api.SyncConfiguration(want.Name)
			}
			return err
		}
		if err != nil || (info.Config.Replicas == want.Replicas && slices.Equal(info.Config.Subjects, want.Subjects)) {
			return err
		}
		// The subjects depend on the secret, which may have changed.
		next := info.Config
		next.Subjects = want.Subjects
		next.SubjectTransform = want.SubjectTransform
		next.Replicas = want.Replicas
		if err := api.UpdateStream(ctx, next); err != nil {
			return err
		}
		return api.SyncConfiguration(next.Name)
	})
}

// PutSeal stores a seal. Blocks must be sealed in ascending order. It is idempotent, and returns ErrSealed if the block
// has a different seal.
func (l *Seals) PutSeal(ctx context.Context, seal geo.Seal) error {
	if !SealsExpected(l.api, l.id) {
		if err := l.open(ctx); err != nil {
			return fmt.Errorf("seal block %d of %s: %w", seal.Block, l.id, err)
		}
	}
	payload := EncodeSeal(seal)
	err := l.publish(ctx, SealSubject(l.token, seal.Block), payload)
	if errors.Is(err, nats.ErrNoResponders) { // a restored stream has no ingest subject until it is opened
		if err = l.open(ctx); err == nil {
			err = l.publish(ctx, SealSubject(l.token, seal.Block), payload)
		}
	}
	if jsapi.HasCode(err, jsapi.CodePerSubjectFull) {
		err = l.sameSeal(ctx, seal.Block, payload)
	}
	if err != nil {
		return fmt.Errorf("seal block %d of %s: %w", seal.Block, l.id, err)
	}
	return nil
}

func (l *Seals) sameSeal(ctx context.Context, block geo.Block, payload []byte) error {
	msg, err := l.sealMessage(ctx, stored(block))
	if err == nil && !bytes.Equal(msg.Data, payload) {
		return ErrSealed
	}
	return err
}

func (l *Seals) publish(ctx context.Context, subject string, payload []byte) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	answer, err := l.api.Conn.RequestWithContext(ctx, subject, payload)
	if err != nil {
		return err
	}
	var ack server.JSPubAckResponse
	if err := json.Unmarshal(answer.Data, &ack); err != nil {
		return err
	}
	if ack.Error != nil {
		return ack.Error
	}
	return nil
}

// Seals returns the existing seals of the blocks from first to last inclusive, in order. A corrupt seal results in
// ErrSeal.
func (l *Seals) Seals(ctx context.Context, first, last geo.Block) ([]geo.Seal, error) {
	newest, ok, err := l.SealedTo(ctx)
	if err != nil || !ok {
		return nil, err
	}
	var seals []geo.Seal
	for block, last := first, min(last, newest); block <= last; block++ {
		var msg *server.StoredMsg
		if block, msg, err = l.next(ctx, block, last); err != nil {
			return nil, fmt.Errorf("read the seal of block %d of %s: %w", block, l.id, err)
		}
		if msg == nil {
			break
		}
		seal, err := DecodeSeal(msg.Data)
		if err == nil && seal.Block != block {
			err = fmt.Errorf("%w: it belongs to block %d", ErrSeal, seal.Block)
		}
		if err != nil {
			return nil, fmt.Errorf("read the seal of block %d of %s: %w", block, l.id, err)
		}
		seals = append(seals, seal)
	}
	return seals, nil
}

// SealedTo returns the newest sealed block, and false if there is none.
func (l *Seals) SealedTo(ctx context.Context) (geo.Block, bool, error) {
	stored, ok, err := l.newestSeal(ctx)
	if err != nil || !ok {
		return 0, false, err
	}
	block, err := blockOf(stored)
	if err != nil {
		return 0, false, fmt.Errorf("read the newest seal of %s: %w", l.id, err)
	}
	return block, true, nil
}

// newestSeal returns the last message of the seal stream. After DropSeals its sequence may be below the stream's last.
func (l *Seals) newestSeal(ctx context.Context) (*server.StoredMsg, bool, error) {
	if !SealsExpected(l.api, l.id) {
		return nil, false, nil
	}
	const last = sealPrefix + "*"
	stored, err := l.sealMessage(ctx, last)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		// The log exists, so the broker was killed before or while it created the seal stream, which JetStream then
		// does not load. Recreating it recovers any seals on disk.
		if err = l.open(ctx); err == nil {
			stored, err = l.sealMessage(ctx, last)
		}
	}
	if jsapi.HasCode(err, jsapi.CodeNoMessage) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("read the newest seal of %s: %w", l.id, err)
	}
	return stored, true, nil
}

// DropSeals removes the seals of blocks that end after last, the log's end. An origin that has lost its tail could
// otherwise never seal new entries at those offsets.
func (l *Seals) DropSeals(ctx context.Context, last geo.Offset) error {
	for {
		newest, ok, err := l.SealedTo(ctx)
		if err != nil || !ok || newest.Range().Last <= last {
			return err
		}
		stored, _, err := l.newestSeal(ctx)
		if err != nil {
			return err
		}
		request := server.JSApiMsgDeleteRequest{Seq: stored.Sequence}
		if err := l.api.Call(ctx, "STREAM.MSG.DELETE."+SealStream(l.id), request, nil); err != nil {
			return fmt.Errorf("drop the seal of block %d of %s: %w", newest, l.id, err)
		}
	}
}

// TrimSeals removes the seals of blocks that end before first.
func (l *Seals) TrimSeals(ctx context.Context, first geo.Offset) error {
	newest, ok, err := l.SealedTo(ctx)
	if err != nil || !ok || first == 0 {
		return err
	}
	keep, err := l.firstKept(ctx, geo.BlockOf(first), newest)
	if err != nil || keep <= 1 {
		return err
	}
	request := server.JSApiStreamPurgeRequest{Sequence: keep}
	if err := l.api.Call(ctx, "STREAM.PURGE."+SealStream(l.id), request, nil); err != nil {
		return fmt.Errorf("trim the seals of %s: %w", l.id, err)
	}
	return nil
}

// firstKept returns the sequence of the first seal at or after block. If there is none it returns the newest seal's,
// which is kept for SealedTo.
func (l *Seals) firstKept(ctx context.Context, block, newest geo.Block) (uint64, error) {
	_, msg, err := l.next(ctx, min(block, newest), newest)
	if err != nil {
		return 0, fmt.Errorf("trim the seals of %s: %w", l.id, err)
	}
	if msg == nil { // dropped meanwhile
		return 0, nil
	}
	return msg.Sequence, nil
}

// sealMessage returns the newest seal that matches subject.
func (l *Seals) sealMessage(ctx context.Context, subject string) (*server.StoredMsg, error) {
	return l.api.NewestAt(ctx, SealStream(l.id), subject)
}
