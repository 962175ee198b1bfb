package diskspace

import (
	"context"
	"time"

	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// CheckInterval is the interval between measurements. Filling the last few percent of a disk takes longer.
const CheckInterval = time.Second

// Watch monitors free space until ctx is cancelled. It stops links below one threshold and closes the gate below the
// other, and reverses both when space is available again. While canHandOver reports that other brokers can take over,
// the gate stays open for up to handoverTimeout.
func (m *Monitor) Watch(ctx context.Context, producers *logs.Gate, canHandOver func(context.Context) bool) {
	for ctx.Err() == nil {
		m.Check()
		sys.Task{Name: "measure its free disk space"}.Report(ctx, m.watcher.Err())
		if m.Refusal() == "" || time.Since(m.Now().Since) >= handoverTimeout || !canHandOver(ctx) {
			producers.Close(logs.GateDisk, m.Refusal())
		}
		sys.Tick(ctx, CheckInterval)
	}
}

// UpdateGate measures immediately and updates the gate. It is called before logs are opened.
func (m *Monitor) UpdateGate(producers *logs.Gate) {
	m.Check()
	producers.Close(logs.GateDisk, m.Refusal())
}

// handoverTimeout is how long a broker with a full disk may transfer leadership before it rejects producers.
const handoverTimeout = 10 * time.Second
