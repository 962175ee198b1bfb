package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRepairIgnoresPartlyCreatedOrRemovedStreams(t *testing.T) {
	data := t.TempDir()
	for stream, files := range map[string]map[string]string{
		"EMPTY@us-east":   {"meta.inf": ""},
		"TORN@us-east":    {"meta.inf": `{"name":"TO`, "msgs/1.blk": ""},
		"REMOVED@us-east": {"msgs/1.blk": "data"},
		"NOTED@us-east":   {"meta.inf": "", "msgs/1.blk": "data"},
		".GOING@us-east":  {"meta.inf": "", "msgs/1.blk": "data"},
	} {
		for file, body := range files {
			path := filepath.Join(Streams(data), stream, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(body), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	noted := filepath.Join(data, "removing", "NOTED@us-east")
	if err := errors.Join(os.MkdirAll(filepath.Dir(noted), 0o700), os.WriteFile(noted, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if repaired, unloaded, err := Repair(data); err != nil || len(repaired)+len(unloaded) > 0 {
		t.Errorf("repaired %v, unloaded %+v, %v", repaired, unloaded, err)
	}
	if _, _, err := Repair(filepath.Join(data, "new")); err != nil {
		t.Errorf("a missing directory: %v", err)
	}
}

func FuzzMeta(f *testing.F) {
	f.Add([]byte(`{"name":"ORDERS@us-east","created":"2026-01-01T00:00:00Z"}`))
	f.Add([]byte(`{"name":"ORDERS@us`))
	f.Add([]byte(``))
	f.Fuzz(func(t *testing.T, meta []byte) {
		if unreadable("ORDERS@us-east", meta) == "" && len(meta) < 20 {
			t.Errorf("%q is a configuration", meta)
		}
	})
}

// A flipped bit can leave valid JSON. The checksum then matches the copy, and must not be adapted to the damage.
func TestRepairRestoresValidConfigurationWithFlippedBit(t *testing.T) {
	const stream, intact = "ORDERS@us-east", `{"name":"ORDERS@us-east","max_msgs":1000}`
	data := t.TempDir()
	path := filepath.Join(Stream(data, stream), ConfigurationFile)
	sum, err := metaSum(stream, []byte(intact))
	err = errors.Join(err,
		os.MkdirAll(Stream(data, stream), 0o700),
		os.WriteFile(path, []byte(intact), 0o600),
		os.WriteFile(filepath.Join(Stream(data, stream), ChecksumFile), []byte(sum), 0o600),
		CopyConfiguration(data, stream),
		os.WriteFile(path, []byte(strings.Replace(intact, "1000", "9000", 1)), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	repaired, _, err := Repair(data)
	if got, _ := os.ReadFile(path); err != nil || len(repaired) != 1 || string(got) != intact {
		t.Errorf("repaired %q (%v), and the configuration is %s", repaired, err, got)
	}
}
