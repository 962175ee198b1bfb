package checkpoint

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"geomq/internal/testkit/must"
)

// The move also completes after a crash halfway through.
func TestSetAsideRunsOnce(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, SetAside(dir)) // nothing is planned
	start(t, dir, "monday")
	must.NoError(t, os.MkdirAll(filepath.Join(dir, "jetstream", "APP"), 0o700))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "ORDERS@us-east.notes"), nil, 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "geomq.yaml"), nil, 0o600))
	must.NoError(t, PlanAside(dir, "aside-1"))
	must.NoError(t, os.MkdirAll(filepath.Join(dir, "aside-1"), 0o700)) // the interrupted first attempt
	must.NoError(t, os.Rename(filepath.Join(dir, "running"), filepath.Join(dir, "aside-1", "running")))
	must.NoError(t, SetAside(dir))
	for _, name := range []string{"running", "identity", "jetstream/APP", "ORDERS@us-east.notes"} {
		if _, err := os.Stat(filepath.Join(dir, "aside-1", name)); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "geomq.yaml")); err != nil {
		t.Errorf("a file that is not state was moved: %v", err)
	}
	if m := start(t, dir, "monday"); !m.Previous().Missing {
		t.Error("the directory still looks used")
	}
	must.NoError(t, SetAside(dir))
	if m := start(t, dir, "monday"); m.Previous().Missing {
		t.Error("SetAside ran twice")
	}
}

func TestDirIsNewUntilRestartAfterCatchUp(t *testing.T) {
	dir := t.TempDir()
	want := func(m *Marker, isNew, whole bool) {
		t.Helper()
		if n, w := m.New(); n != isNew || w != whole {
			t.Errorf("new %v, whole %v", n, w)
		}
	}
	want(start(t, dir, "monday"), true, false)
	m := start(t, dir, "tuesday")
	want(m, true, false)
	must.NoError(t, m.MarkCaughtUp())
	want(m, true, true)
	m = start(t, dir, "tuesday")
	want(m, false, false)
	must.NoError(t, m.MarkCaughtUp())
	want(m, false, false)
}

func TestDirBelongsToOneRegion(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, start(t, dir, "monday").Claim("us-east"))
	m := start(t, dir, "monday")
	must.NoError(t, m.Claim("us-east"))
	if err := m.Claim("eu-west"); !errors.Is(err, ErrOwner) {
		t.Errorf("eu-west runs in the directory of us-east: %v", err)
	}
}
