package storage

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/broker/jsapi"
)

// maxProbes is how many consecutive blocks are looked up by subject before the stream is searched.
const maxProbes = 64

// next returns the first stored seal of the blocks from first to last, or nil.
func (l *Seals) next(ctx context.Context, first, last geo.Block) (geo.Block, *server.StoredMsg, error) {
	for block := first; block <= last; block++ {
		if block-first == maxProbes {
			return l.search(ctx, block, last)
		}
		if m, err := l.sealMessage(ctx, stored(block)); !jsapi.HasCode(err, jsapi.CodeNoMessage) {
			return block, m, err
		}
	}
	return last, nil, nil
}

// search is next by binary search over the stream's sequences, in which blocks ascend.
func (l *Seals) search(ctx context.Context, first, last geo.Block) (block geo.Block, found *server.StoredMsg, err error) {
	newest, exists, err := l.newestSeal(ctx)
	if err != nil || !exists {
		return first, nil, err
	}
	for low, high := uint64(1), newest.Sequence; low <= high; {
		middle := low + (high-low)/2
		var response server.JSApiMsgGetResponse
		if err := l.api.Read(ctx, "STREAM.MSG.GET."+SealStream(l.id), server.JSApiMsgGetRequest{Seq: middle, NextFor: sealPrefix + "*"}, &response); err != nil {
			return first, nil, err
		}
		at, err := blockOf(response.Message)
		switch {
		case err != nil:
			return first, nil, err
		case at < first:
			low = response.Message.Sequence + 1
		default:
			block, found = at, response.Message
			high = middle - 1
		}
	}
	if found == nil || block > last {
		return last, nil, nil
	}
	return block, found, nil
}

func blockOf(m *server.StoredMsg) (geo.Block, error) {
	block, err := strconv.ParseUint(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrSeal, err)
	}
	return geo.Block(block), nil
}
