package chaos

import (
	"os"
	"path/filepath"
	"testing"

	"geomq/configs"
	"geomq/internal/testkit"
)

// InspectDisk returns each origin's log as it survives in the data directory of a killed region. It reads an isolated node
// that runs on a copy of the directory, so the region is not modified.
func (r *Regions) InspectDisk(t testing.TB, region string, histories map[string]*History) map[string]LogCopy {
	t.Helper()
	isolated := r.startFromCopy(t, region)
	t.Cleanup(isolated.process.Kill)
	defer isolated.process.Kill()
	found := map[string]LogCopy{}
	for origin, h := range histories {
		logCopy, err := h.readCopyWithRetry(t.Context(), isolated.Region, stream(origin))
		if err != nil {
			t.Fatalf("read the surviving data in %s of %s: %v\n%s", region, stream(origin), err, isolated.process.Output())
		}
		found[origin] = logCopy
	}
	return found
}

// startFromCopy starts an isolated node on a copy of the region's data directory.
func (r *Regions) startFromCopy(t testing.TB, region string) *site {
	t.Helper()
	s := r.site(t, region)
	c, err := configs.Load(s.config)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	c.Data = filepath.Join(dir, "data")
	if err := os.CopyFS(c.Data, os.DirFS(s.data)); err != nil {
		t.Fatal(err)
	}
	testkit.ReservePorts(t, c)
	c.FillDefaults()
	c.Gossip.Join = nil
	for _, other := range c.Regions {
		if string(other) != region {
			c.Link.Via[other] = testkit.FreePort(t) // an unused port
		}
	}
	isolated := writeConfig(t, c, region)
	isolated.launch(t)
	return isolated
}
