// Package sample has tests that pass, fail or skip.
package sample

import "testing"

func TestPasses(t *testing.T) {}

func TestFails(t *testing.T) { t.Error("a message was stored twice") }

func TestAllowedSkip(t *testing.T) { t.Skip("GEOMQ_EVENTS is not set") }

func TestMissingTool(t *testing.T) { t.Skip("chromium is not installed") }

func TestSubtestSkipsWithoutReason(t *testing.T) {
	t.Run("subtest", func(t *testing.T) { t.SkipNow() })
}
