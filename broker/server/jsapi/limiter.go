package jsapi

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// limiter bounds the requests that a broker has in flight to its cluster. Without it, hundreds of logs that open together
// would all time out in the server's queues, and all retry. The zero value imposes no limit.
type limiter struct {
	slots chan struct{}
	// lease is how long a request can hold a slot. A request for a stream without a leader is never answered, and must
	// not keep those for other streams waiting.
	lease time.Duration
}

func newLimiter(slots int, lease time.Duration) limiter {
	return limiter{make(chan struct{}, slots), lease}
}

// acquire blocks until a slot is free or ctx is cancelled. The caller must call release.
func (l limiter) acquire(ctx context.Context, endpoint string) (release func(), err error) {
	if l.slots == nil {
		return func() {}, nil
	}
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("JetStream request %s: %w", endpoint, ctx.Err())
	}
	free := sync.OnceFunc(func() { <-l.slots })
	expiry := time.AfterFunc(l.lease, free)
	return func() {
		expiry.Stop()
		free()
	}, nil
}
