package storage

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const sealPrefix = "geomq.seal."

// SealStream returns the name of a log's dedicated seal stream.
func SealStream(id geo.CommitLog) string { return jsapi.SealsPrefix + id.Stream() }

// SealSubject returns the subject to which a block's seal is published in a dedicated stream. Clients can read the stored
// subject, which therefore has no token.
func SealSubject(token string, block geo.Block) string {
	if token != "" {
		token += "."
	}
	return withBlock(sealPrefix+token, block)
}

func withBlock(prefix string, block geo.Block) string {
	return prefix + strconv.FormatUint(uint64(block), 10)
}

func blockOf(subject string) (geo.Block, error) {
	block, err := strconv.ParseUint(subject[strings.LastIndexByte(subject, '.')+1:], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrSeal, err)
	}
	return geo.Block(block), nil
}

// SealStore is the seals of one log in one stream. Each seal has its own write-once subject, and blocks ascend with the
// stream's sequences.
type SealStore struct {
	api    *jsapi.Client
	stream string
	ingest string // the prefix of the published subjects
	stored string // the prefix of the stored subjects
}

// StoredSeal is the message of a block's seal.
type StoredSeal struct {
	*server.StoredMsg
	Block geo.Block
}

// Equal reports whether two seals are the same, or both nil.
func (s *StoredSeal) Equal(other *StoredSeal) bool {
	if s == nil || other == nil {
		return s == other
	}
	return bytes.Equal(s.Data, other.Data)
}

// asSeal converts the result of a lookup. It returns nil if there is no such message.
func asSeal(m *server.StoredMsg, err error) (*StoredSeal, error) {
	if jsapi.HasCode(err, jsapi.CodeNoMessage) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	block, err := blockOf(m.Subject)
	if err != nil {
		return nil, err
	}
	return &StoredSeal{m, block}, nil
}

func (s SealStore) shared() bool { return s.stream == jsapi.SharedSeals }

// get returns a block's seal, or nil.
func (s SealStore) get(ctx context.Context, block geo.Block) (*StoredSeal, error) {
	return asSeal(s.api.NewestAt(ctx, s.stream, withBlock(s.stored, block)))
}

// Newest returns the last seal, or nil.
func (s SealStore) Newest(ctx context.Context) (*StoredSeal, error) {
	return asSeal(s.api.NewestAt(ctx, s.stream, s.stored+"*"))
}

// First returns the first seal at or after a sequence, or nil.
func (s SealStore) First(ctx context.Context, sequence uint64) (*StoredSeal, error) {
	return asSeal(s.api.NextAt(ctx, s.stream, s.stored+"*", sequence))
}

// maxProbes is how many consecutive blocks are looked up by subject before the stream is searched.
const maxProbes = 64

// next returns the first seal of the blocks from first to last, or nil.
func (s SealStore) next(ctx context.Context, first, last geo.Block) (*StoredSeal, error) {
	for block := first; block <= last; block++ {
		if block-first == maxProbes {
			return s.search(ctx, block, last)
		}
		if found, err := s.get(ctx, block); found != nil || err != nil {
			return found, err
		}
	}
	return nil, nil
}

// search is next by binary search over the stream's sequences.
func (s SealStore) search(ctx context.Context, first, last geo.Block) (found *StoredSeal, err error) {
	newest, err := s.Newest(ctx)
	if newest == nil {
		return nil, err
	}
	for low, high := uint64(1), newest.Sequence; low <= high; {
		middle := low + (high-low)/2
		seal, err := s.First(ctx, middle)
		switch {
		case err != nil:
			return nil, err
		case seal != nil && seal.Block < first:
			low = seal.Sequence + 1
		default:
			found = seal
			high = middle - 1
		}
	}
	if found == nil || found.Block > last {
		return nil, nil
	}
	return found, nil
}

// Put stores an encoded seal. It returns ErrSealed if the block has a different one.
func (s SealStore) Put(ctx context.Context, block geo.Block, payload []byte) error {
	refusal := s.publish(ctx, withBlock(s.ingest, block), payload)
	if !jsapi.HasCode(refusal, jsapi.CodePerSubjectFull) {
		return refusal
	}
	existing, err := s.get(ctx, block)
	switch {
	case err != nil:
		return err
	case existing == nil: // the server uses the same code for a storage failure
		return refusal
	case !bytes.Equal(existing.Data, payload):
		return ErrSealed
	}
	return nil
}

func (s SealStore) publish(ctx context.Context, subject string, payload []byte) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	answer, err := s.api.Conn.RequestWithContext(ctx, subject, payload)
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

// remove removes one seal.
func (s SealStore) remove(ctx context.Context, seal *StoredSeal) error {
	return s.api.Call(ctx, "STREAM.MSG.DELETE."+s.stream, server.JSApiMsgDeleteRequest{Seq: seal.Sequence, NoErase: s.shared()}, nil)
}

// maxRemovals is how many seals of the shared stream are removed individually. To purge the seals of one log, the server
// reads every file that has any of them, which is too slow for the steady trimming by retention.
const maxRemovals = 256

// RemoveBefore removes the seals before a sequence.
func (s SealStore) RemoveBefore(ctx context.Context, sequence uint64) error {
	if sequence <= 1 {
		return nil
	}
	request := server.JSApiStreamPurgeRequest{Sequence: sequence}
	if s.shared() {
		request.Subject = s.stored + "*"
		for range maxRemovals {
			oldest, err := s.First(ctx, 1)
			if oldest == nil || oldest.Sequence >= sequence {
				return err
			}
			if s.remove(ctx, oldest) != nil {
				break // it may have been removed concurrently; the purge reports any other failure
			}
		}
	}
	return s.api.Call(ctx, "STREAM.PURGE."+s.stream, request, nil)
}

// clear removes all seals.
func (s SealStore) clear(ctx context.Context) error {
	newest, err := s.Newest(ctx)
	if newest == nil {
		return err
	}
	return s.RemoveBefore(ctx, newest.Sequence+1)
}
