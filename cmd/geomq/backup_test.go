package main

import (
	"fmt"
	"strings"
	"testing"

	"geomq/internal/tool/backup/store"
)

// emptyBackups returns an address that has a backup without streams for each ID.
func emptyBackups(t *testing.T, regionByID map[string]string) string {
	t.Helper()
	address := t.TempDir()
	in, err := store.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	for id, region := range regionByID {
		index := fmt.Sprintf(`{"format":1,"id":%q,"region":{"region":%q}}`, id, region)
		if err := in.Put(t.Context(), "backups/"+id, strings.NewReader(index), -1); err != nil {
			t.Fatal(err)
		}
	}
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	return address
}

func TestBackupCheckNamesUncheckedRegions(t *testing.T) {
	const west, south, east = "20260101T000000Z-eu-west-000001", "20260102T000000Z-ap-south-000002", "20260103T000000Z-us-east-000003"
	shared := emptyBackups(t, map[string]string{west: "eu-west", south: "ap-south", east: "us-east"})
	single := emptyBackups(t, map[string]string{east: "us-east"})
	const notice = "only us-east was checked, but this address also has backups of ap-south, eu-west: repeat the command for each, as with --region ap-south"
	for name, c := range map[string]struct {
		args     []string
		code     int
		out, err string
	}{
		"shared address":          {[]string{shared}, exitOK, east, notice},
		"one region":              {[]string{single}, exitOK, east, ""},
		"chosen region":           {[]string{shared, "--region", "eu-west"}, exitOK, west, ""},
		"chosen backup":           {[]string{shared, south}, exitOK, south, ""},
		"region without a backup": {[]string{single, "--region", "eu-west"}, exitFailed, "", "of region eu-west"},
		"backup and region":       {[]string{shared, south, "--region", "eu-west"}, exitUsage, "", "either BACKUP or --region"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newCLI(nil).run(t.Context(), append([]string{"backup", "check"}, c.args...)...)
			if r.code != c.code || strings.Contains(r.out+r.err, "also has") != (c.err == notice) {
				t.Errorf("exit code %d: %s%s", r.code, r.out, r.err)
			}
			contains(t, r.out, c.out)
			contains(t, r.err, c.err)
		})
	}
}
