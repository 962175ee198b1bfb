package marks

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// The move also completes after a crash halfway through.
func TestWhatIsSetAsideIsSetAsideOnce(t *testing.T) {
	folder := t.TempDir()
	must(t, SetAside(folder)) // nothing is planned
	start(t, folder, "monday")
	must(t, os.MkdirAll(filepath.Join(folder, "jetstream", "APP"), 0o700))
	must(t, os.WriteFile(filepath.Join(folder, "ORDERS@us-east.notes"), nil, 0o600))
	must(t, os.WriteFile(filepath.Join(folder, "geomq.yaml"), nil, 0o600))
	must(t, PlanAside(folder, "aside-1"))
	must(t, os.MkdirAll(filepath.Join(folder, "aside-1"), 0o700)) // the interrupted first attempt
	must(t, os.Rename(filepath.Join(folder, "running"), filepath.Join(folder, "aside-1", "running")))
	must(t, SetAside(folder))
	for _, name := range []string{"running", "identity", "jetstream/APP", "ORDERS@us-east.notes"} {
		if _, err := os.Stat(filepath.Join(folder, "aside-1", name)); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(filepath.Join(folder, "geomq.yaml")); err != nil {
		t.Errorf("a file that is not state was moved: %v", err)
	}
	if m := start(t, folder, "monday"); !m.Previous().Missing {
		t.Error("the directory still looks used")
	}
	must(t, SetAside(folder))
	if m := start(t, folder, "monday"); m.Previous().Missing {
		t.Error("it was set aside a second time")
	}
}

func TestANewFolderIsNewUntilTheStartAfterItWasFilled(t *testing.T) {
	folder := t.TempDir()
	want := func(m *Mark, isNew, whole bool) {
		t.Helper()
		if n, w := m.New(); n != isNew || w != whole {
			t.Errorf("new %v, whole %v", n, w)
		}
	}
	want(start(t, folder, "monday"), true, false)
	m := start(t, folder, "tuesday")
	want(m, true, false)
	must(t, m.Fill())
	want(m, true, true)
	m = start(t, folder, "tuesday")
	want(m, false, false)
	must(t, m.Fill())
	want(m, false, false)
}

func TestAFolderBelongsToOneRegion(t *testing.T) {
	folder := t.TempDir()
	must(t, start(t, folder, "monday").Own("us-east"))
	m := start(t, folder, "monday")
	must(t, m.Own("us-east"))
	if err := m.Own("eu-west"); !errors.Is(err, ErrOwner) {
		t.Errorf("eu-west runs in the directory of us-east: %v", err)
	}
}
