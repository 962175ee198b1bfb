package private

import (
	"time"
)

// indefinitePause is the remaining time beyond which a pause is not meant to end by itself.
const indefinitePause = 10 * 365 * 24 * time.Hour

// StopPauseTimer stops the timer that would end an indefinite pause. The consumer stays paused. It returns ErrNotLeader
// if another server leads the consumer, and therefore has the timer.
//
// The server does not stop this timer when it deletes a consumer, so the timer would keep the consumer in memory.
func (c GroupConsumer) StopPauseTimer() error {
	r, err := c.lockLeader()
	if err != nil {
		return err
	}
	defer r.mu.Unlock()
	timer, until := *r.pauseTimer, r.cfg.PauseUntil
	if timer != nil && until != nil && time.Until(*until) > indefinitePause {
		timer.Stop()
	}
	return nil
}
