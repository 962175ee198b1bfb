package vfstest

import (
	"fmt"
	"strings"
	"testing"

	"geomq/broker/store/vfs"
)

type recordingTB struct {
	testing.TB
	errors []string
}

func (r *recordingTB) Errorf(format string, args ...any) {
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

func TestRequireEverySyncReportsASyncThatNoScenarioNeeds(t *testing.T) {
	recorder := &recordingTB{TB: t}
	// The scenario needs both syncs of Replace, but never calls EnsureDir.
	RequireEverySync(recorder, "../files.go", func(newDisk func(uint64) *Disk) error {
		for seed := range uint64(50) {
			d := newDisk(seed).Clone()
			if err := vfs.Replace(d, "f", []byte("data")); err != nil {
				return err
			}
			d.PowerCut()
			if data, _ := vfs.ReadFile(d, "f"); string(data) != "data" {
				return fmt.Errorf("read %q", data)
			}
		}
		return nil
	})
	if len(recorder.errors) != 1 || !strings.Contains(recorder.errors[0], "succeeds without the sync at vfs/files.go:") {
		t.Errorf("got %q, want one error", recorder.errors)
	}
}
