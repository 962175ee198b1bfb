package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestRemovedFindsDirectoriesOfBothServerVersions(t *testing.T) {
	data := t.TempDir()
	want := []string{Stream(data, ".ORDERS@us"), Stream(data, ".ORDERS@us.X7Q")}
	others := []string{Stream(data, "ORDERS@us"), Stream(data, ".ORDERS@us-east"), Stream(data, ".ORDERS@us-east.X7Q")}
	for _, dir := range slices.Concat(want, others) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if got := Removed(data, "ORDERS@us"); !slices.Equal(got, want) {
		t.Errorf("Removed() = %q, want %q", got, want)
	}
}

// The server was killed after it had written the checksum of an update, and before it renamed the staged configuration.
func TestRepairUndoesStagedUpdate(t *testing.T) {
	const stream, acknowledged, staged = "ORDERS@us-east", `{"name":"ORDERS@us-east"}`, `{"name":"ORDERS@us-east","max_msgs":1}`
	data := t.TempDir()
	path := filepath.Join(Stream(data, stream), ConfigurationFile)
	sumPath := filepath.Join(Stream(data, stream), ChecksumFile)
	stagedSum, err := metaSum(stream, []byte(staged))
	err = errors.Join(err,
		os.MkdirAll(Stream(data, stream), 0o700),
		os.WriteFile(path, []byte(acknowledged), 0o600),
		CopyConfiguration(data, stream),
		os.WriteFile(path+".new", []byte(staged), 0o600),
		os.WriteFile(sumPath, []byte(stagedSum), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = Repair(data)
	got, _ := os.ReadFile(path)
	sum, _ := os.ReadFile(sumPath)
	if err != nil || string(got) != acknowledged || !ValidConfiguration(stream, got, sum) {
		t.Errorf("the configuration is %s with the checksum %s: %v", got, sum, err)
	}
}
