package rocketmq

import (
	"testing"
	"testing/synctest"
	"time"

	"geomq/internal/sys/membudget"
)

func TestSendsWaitWhileTheBrokerSlowsProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{cfg: Config{Memory: membudget.New(512 << 20)}}
		began := time.Now()
		s.cfg.Memory.Events.SlowedSince.Store(&began)
		time.AfterFunc(3*time.Second, func() { s.cfg.Memory.Events.SlowedSince.Store(nil) })
		if s.awaitMemory(began.Add(2 * time.Second)) {
			t.Error("a send was admitted without memory")
		}
		if !s.awaitMemory(began.Add(4*time.Second)) || time.Since(began) > 3*time.Second+slowedInterval {
			t.Error("a send was not admitted once there was memory")
		}
	})
}
