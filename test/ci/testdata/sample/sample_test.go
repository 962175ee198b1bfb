// Package sample has tests that fail or skip. Only those named TestRetryable may be retried.
package sample

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

func TestPasses(t *testing.T) {}

func TestSimulation(t *testing.T) { parallel.MissedBound(t, "the election took 30s") }

func TestUnmarkedTimeout(t *testing.T) {
	parallel.RealNodes(t)
	t.Error("nats: timeout")
}

func TestMissingMessage(t *testing.T) {
	parallel.RealNodes(t)
	synctest.Test(t, func(t *testing.T) {
		testkit.Await(t, time.Second, func(context.Context) error { return errors.New("1 of 2 messages arrived") })
	})
}

func missBound(t *testing.T) {
	parallel.RealNodes(t)
	parallel.MissedBound(t, "the failover took 30s")
}

func storeTwice(t *testing.T) { t.Error("a message was stored twice") }

func TestErrorAfterMark(t *testing.T) {
	missBound(t)
	storeTwice(t)
}

func TestErrorInCleanup(t *testing.T) {
	t.Cleanup(func() { storeTwice(t) })
	missBound(t)
}

func TestErrorInAnotherSubtest(t *testing.T) {
	t.Run("late", missBound)
	t.Run("wrong", storeTwice)
}

func TestErrorBeforeFailedStart(t *testing.T) {
	parallel.RealNodes(t)
	storeTwice(t)
	parallel.FailedStart(t, "us-east is not ready")
}

func TestInvariant(t *testing.T) {
	missBound(t)
	t.Log("I4/I5: offset 7 has two entries")
}

func TestRace(t *testing.T) {
	missBound(t)
	t.Log("WARNING: DATA RACE")
}

func TestNodeCrashes(t *testing.T) {
	parallel.RealNodes(t)
	parallel.FailedStart(t, "us-east exited:\npanic: runtime error")
}

func TestProperty(t *testing.T) {
	missBound(t)
	t.Log("[rapid] failed after 150 tests")
}

func TestRetryableStart(t *testing.T) {
	parallel.RealNodes(t)
	parallel.FailedStart(t, "us-east is not ready")
	t.Error("the test continued without its deployment")
}

func TestRetryableLostRequest(t *testing.T) {
	parallel.RealNodes(t)
	attempts := 0
	testkit.Await(t, time.Millisecond, func(ctx context.Context) error {
		attempts++
		if attempts == 1 {
			<-ctx.Done()
		}
		return ctx.Err()
	})
}

func TestRetryableChildProcess(t *testing.T) {
	if !parallel.Isolate(t) {
		missBound(t)
	}
}

func TestAllowedSkip(t *testing.T) { t.Skip("GEOMQ_EVENTS is not set") }

func TestMissingTool(t *testing.T) { t.Skip("chromium is not installed") }

func TestSubtestSkipsWithoutReason(t *testing.T) {
	t.Run("subtest", func(t *testing.T) { t.SkipNow() })
}
